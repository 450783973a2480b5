//! What every part of a page needs to know: the configuration, the conditions, and who reads it.

use super::buttons::Visit;
use super::markup::{escape, with_commands};
use crate::status::conditions::{Condition, Conditions, Urgency};
use renew_core::config::{Config, PublicUrl};
use renew_core::state::access::Reach;

/// Marks up the texts that stand beside the cards, which have the next commands.
#[derive(Clone, Copy)]
pub(super) struct Aside<'a> {
    pub config: &'a Config,
    pub conditions: &'a Conditions,
    /// `None` on the page without a login.
    pub visit: Option<&'a Visit<'a>>,
}

impl<'a> Aside<'a> {
    /// The failure of a service that a rollback has undone.
    pub fn undone(self, service: &'a str) -> Option<&'a Condition> {
        self.conditions.about(service).find(|it| it.urgency == Urgency::CanWait)
    }

    pub fn html(self, text: &str) -> String {
        with_commands(self.config, &self.conditions.beside(text))
    }

    /// The buttons for the commands in some `advice`.
    pub fn buttons(self, advice: &str) -> String {
        self.visit.map(|visit| visit.beside(advice)).unwrap_or_default()
    }

    /// The name of a service, as a link if it has a page.
    pub fn name(self, service: &str) -> String {
        match self.visit.filter(|_| self.config.service_here(service).is_ok()) {
            Some(_) => {
                format!("<a href=\"{}\">{}</a>", PublicUrl::path_of(Some(service)), escape(service))
            }
            None => escape(service),
        }
    }

    /// Returns false for somebody who may know only of some services.
    pub fn shows_host(self) -> bool {
        self.visit.is_none_or(|visit| visit.person.services == Reach::All)
    }
}

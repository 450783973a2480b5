//! The status as HTML: of the host, and for those who have logged in also of one service. A document is
//! complete without its script, and refers to no other resource.

mod aside;
mod buttons;
mod details;
mod document;
mod login;
mod markup;
mod orders;
mod output;
mod own_page;
mod row;
mod sections;
mod tone;

use super::Overview;
use aside::Aside;
use details::Place;
use markup::escape;
use renew_base::sys::env::hostname;
use renew_core::config::Config;
use sections::{
    Cards, approvals, conditions, failing, footer, head, headline, lesser_news, navigation,
    services,
};

pub use buttons::{Button, Visit, Weight};
pub use document::{Readers, security_policy};
pub use login::{LoginTry, foreign, login, of_message};
pub use output::of_output;
pub use own_page::of_service;

/// The media type of the page.
pub const CONTENT_TYPE: &str = "text/html; charset=utf-8";

/// Renders the page of the host.
pub fn of_host(config: &Config, status: &Overview, visit: Option<&Visit<'_>>) -> String {
    let all = &status.conditions;
    let (cards, host) = (Cards::of(status, all), escape(&hostname()));
    let aside = Aside { config, conditions: all, visit };
    let headline = headline(aside, status, &cards);
    let mut main = visit.map(|visit| navigation(visit, "")).unwrap_or_default();
    main += &format!("<header><small>renew on {host}</small><h1>{headline}</h1></header>\n");
    main += &conditions(aside, "Needs a human", "bad", &cards.urgent, status.at);
    main += &failing(aside, &cards.failing);
    main.extend(aside.shows_host().then(|| head(aside, status)));
    main += "<h2>Services</h2>\n";
    main += &services(aside, status, Place::AmongOthers);
    main += row::LEGEND;
    main += &approvals(aside, status.at);
    main += &lesser_news(aside, status);
    main += &footer(aside, status);
    let readers = if visit.is_some() { Readers::LoggedIn } else { Readers::Anybody };
    document::refreshing(readers, &format!("{host}: {headline}"), &main, "")
}

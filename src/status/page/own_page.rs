//! The page of one service, for somebody who has logged in.

use super::aside::Aside;
use super::buttons::Visit;
use super::details::Place;
use super::document::{self, Readers};
use super::markup::escape;
use super::orders::Orders;
use super::output;
use super::sections::{Cards, approvals, conditions, failing, lesser_news, navigation, services};
use crate::status::time::ago;
use crate::status::{Overview, ServiceStatus};
use renew_base::problem::Problem;
use renew_base::sys::env::hostname;
use renew_core::config::Config;
use renew_core::events::EventLine;

/// Renders it. The `status` has no other service, and the `lines` are its events.
pub fn of_service(
    config: &Config,
    status: &Overview,
    visit: &Visit<'_>,
    service: &str,
    lines: Result<&[EventLine], &Problem>,
) -> String {
    let all = &status.conditions;
    let (cards, host, name) = (Cards::of(status, all), escape(&hostname()), escape(service));
    let aside = Aside { config, conditions: all, visit: Some(visit) };
    let orders = Orders { status, service, lines: lines.unwrap_or_default() };
    let is_here = config.service_here(service).is_ok();
    let (to_output, output) = match is_here {
        true => ("<a href=\"#output\">Output</a>", output::place(service)),
        false => Default::default(),
    };
    let mut main = navigation(visit, &format!("<a href=\"/\">All services</a>{to_output}"));
    main += &format!("<header><small>renew on {host}</small><h1>{name}</h1></header>\n");
    main.extend((!is_here).then(|| departure(&orders)));
    main += &orders.latest(aside);
    main += &conditions(aside, "Needs a human", "bad", &cards.urgent, status.at);
    main += &failing(aside, &cards.failing);
    if let Some(stored) = status.services.first() {
        main += &refusals(stored);
        main += &approvals(aside, status.at);
        main += "<h2>State and history</h2>\n";
        main += &services(aside, status, Place::OwnPage);
        main.extend(visit.person.may_act_on(service).then(|| actions(visit)));
    }
    main += &orders.list();
    main.extend(
        lines.err().map(|it| format!("<p>The orders are not known: {}</p>", escape(&it.message))),
    );
    main += &lesser_news(aside, status);
    let below = output + "<article id=\"refusal\" class=\"bad\" role=\"alert\" hidden></article>\n";
    document::refreshing(Readers::LoggedIn, &format!("{host}: {name}"), &main, &below)
}

/// Says that the service has left, with its last change.
fn departure(Orders { status, lines, .. }: &Orders<'_>) -> String {
    let last = lines.iter().rfind(|line| line.change.is_some());
    let last = last
        .map(|it| format!("<p>{} <small>{}</small></p>", escape(&it.msg), ago(it.ts, status.at)));
    format!(
        "<article class=\"idle\"><p>This host no longer has this service.</p>{}</article>\n",
        last.unwrap_or_default()
    )
}

/// What is refused, where its card does not say it, and why that may have no button.
fn refusals(ServiceStatus { record, .. }: &ServiceStatus) -> String {
    let untold = record.consent.open.iter().filter(|_| record.consent.request.is_none());
    let mut html =
        String::from_iter(untold.map(|it| format!("<p>{}</p>", escape(&it.description))));
    if record.consent.open.iter().any(|it| it.needs_shell) {
        html += "<p>Accepting this needs a shell on the host, since it would give a container the host \
                 or delete data.</p>";
    }
    if html.is_empty() {
        html
    } else {
        format!("<h2>Refused</h2>\n<article class=\"bad\">{html}</article>\n")
    }
}

fn actions(visit: &Visit<'_>) -> String {
    let none = "<p><small>The buttons return once the run at work has ended.</small></p>";
    let buttons = Some(visit.all()).filter(|it| !it.is_empty());
    format!("<h2 id=\"actions\">Actions</h2>\n{}", buttons.as_deref().unwrap_or(none))
}

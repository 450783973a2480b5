//! Prints the results of a push as a table or as JSON, and picks the exit code. Text from a host is
//! never printed as it came.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::commands::Origin;
use super::flags::EXIT_CODE;
use crate::cli::common::command::{Args, JSON};
use crate::cli::printing::output::EXIT_SETUP;
use crate::cli::printing::screen::Screen;
use crate::cli::printing::table::Table;
use crate::cli::printing::untrusted_text::one_line;
use crate::cli::printing::{last_output, output};
use crate::cli::sync::{EXIT_ENGINE, EXIT_REFUSED};
use crate::push::sender::delivery::{DeliveryEnd, Errand};
use crate::push::sender::rollout::{HostChoice, HostResult, Rollout, n_reached};
use crate::push::sender::self_update::UpdateEnd;
use renew_base::problem::{Cause, Problem, Trouble};
use renew_clients::lease::SlotForecast;
use renew_core::decide::outcome::Outcome;
use renew_core::decide::plan::{Reason, Step};
use renew_core::state::history::{ContainerEvidence, StoredProblem};
use renew_stacks::source::target::short;

/// Length at which the table cuts a message off.
const DETAIL_CHARS_MAX: usize = 70;

#[derive(Serialize)]
struct Row<'r> {
    /// The name of the host.
    name: &'r str,
    /// Its address.
    address: &'r str,
    /// Its [result](push.md#pushing).
    result: &'r str,
    /// The first thing that went wrong, or that would.
    error: Option<StoredProblem>,
    /// The size of what was sent.
    pack_bytes: Option<u64>,
    /// The host's own document, as that of `sync` or `plan`.
    answer: &'r Value,
    /// The end of its self-update, if one was asked for.
    #[serde(rename = "self")]
    update: Option<UpdatePart>,
    /// The exit code for this host alone.
    exit_code: u8,
}

#[derive(Serialize)]
struct UpdatePart {
    /// As in the column SELF.
    result: &'static str,
    /// The version of renew concerned.
    version: Option<String>,
    /// Why it failed.
    error: Option<StoredProblem>,
}

/// Prints the results, and returns the exit code: 2 wins over 1, and 1 over 3.
pub fn print(rollout: &Rollout<'_>, results: &[HostResult], args: &Args) -> u8 {
    let mut rows: Vec<Row<'_>> = results.iter().map(|result| row(rollout, result)).collect();
    let has_taker = !results.iter().all(|result| rollout.choice.passes_over(result));
    let plans = Vec::from_iter(rows.iter().map(|row| row.answer));
    for (index, (row, result)) in rows.iter_mut().zip(results).enumerate() {
        // The hosts of one batch take turns.
        let refusal = lease_refusal(row.answer, &plans[..n_reached(results, rollout.batch, index)]);
        if has_taker && rollout.choice.passes_over(result) {
            row.exit_code = 0;
        } else if args.has(EXIT_CODE) && row.exit_code == 0 {
            row.exit_code = worst_code(&[
                foreseen_code(row.answer),
                refusal.as_ref().map_or(0, |_| EXIT_REFUSED),
            ]);
        }
        row.error = row.error.take().or(refusal);
    }
    let code = worst_code(&rows.iter().map(|row| row.exit_code).collect::<Vec<_>>());
    let (unlisted, removed): (Vec<_>, Vec<_>) = match rollout.choice {
        HostChoice::All(gap) => {
            (gap.unlisted.iter().cloned().collect(), gap.removed.iter().cloned().collect())
        }
        HostChoice::Named => Default::default(),
    };
    if !removed.is_empty() {
        log::warn!(
            "the other hosts say that these were removed: {}; get a new fleet.json",
            removed.join(", ")
        );
    }
    if !unlisted.is_empty() {
        let names = unlisted.join(", ");
        log::warn!(
            "left out, since this machine does not know them: {names}; get a new fleet.json, or note their addresses with `renew fleet add`"
        );
    }
    if args.has(JSON) {
        let commit = match rollout.errand {
            Errand::Deploy(shipment) | Errand::Plan(shipment) => Some(&shipment.commit.id),
            Errand::Rollback(_) | Errand::Follow(_) | Errand::Remedy(_) | Errand::Recall => None,
        };
        let document = json!({
            "run": rollout.run, "commit": commit, "hosts": rows, "unlisted": unlisted, "errors": [], "exit_code": code,
        });
        return output::print_json(&document, code);
    }
    let mut head = vec!["HOST", "ADDRESS", "RESULT"];
    head.extend(rollout.includes_self.then_some("SELF").into_iter().chain(["DETAIL"]));
    let (mut table, mut lines) = (Table::new(&head), Vec::new());
    for row in &rows {
        let update = rollout.includes_self.then(|| row.update.as_ref().map_or("-", |it| it.result));
        let detail = detail(row);
        let cells = [row.name, row.address, row.result].into_iter().chain(update).chain([&*detail]);
        table.row(&cells.map(one_line).collect::<Vec<_>>());
        lines.extend(notes(row, rollout.errand, &Origin::of(rollout.fleet, row.name)));
    }
    let gap = if lines.is_empty() { "" } else { "\n" };
    let screen = Screen::of_stdout();
    let text = table.render(screen.table_width()) + gap + &screen.quote(&lines);
    output::print_text(&text, Vec::new()).max(code)
}

fn worst_code(codes: &[u8]) -> u8 {
    [EXIT_ENGINE, EXIT_SETUP, EXIT_REFUSED]
        .into_iter()
        .find(|code| codes.contains(code))
        .unwrap_or(0)
}

/// The exit code of a push with this plan, as far as a plan can tell.
fn foreseen_code(plan: &Value) -> u8 {
    let mut codes = Vec::from_iter(items(&plan["errors"]).first().map(|_| EXIT_SETUP));
    for service in items(&plan["services"]) {
        let before = codes.len();
        for action in items(&service["actions"]) {
            match text(&action["reason"]).parse() {
                Ok(Reason::Quarantined | Reason::Blocked) => codes.push(EXIT_ENGINE),
                Ok(reason) if reason.needs_operator() => codes.push(EXIT_REFUSED),
                _ => {}
            }
        }
        codes.extend((codes.len() == before && service["error"].is_object()).then_some(EXIT_SETUP));
    }
    worst_code(&codes)
}

/// The refusal of a lease that would stop the push of a plan. A holder is no obstacle if the push has
/// `reached` it by then, and ends its change.
fn lease_refusal(plan: &Value, reached: &[&Value]) -> Option<StoredProblem> {
    let forecast = |service: &Value| SlotForecast::deserialize(&service["lease"]).ok();
    // A fix frees the slot even if it then waits for a window.
    let keeps_slot = |reason: Reason| reason.puts_off() && reason != Reason::Deferred;
    let waits = |action: &Value| text(&action["reason"]).parse().is_ok_and(keeps_slot);
    let services = reached.iter().flat_map(|plan| items(&plan["services"]));
    let ending = services.filter(|service| !items(&service["actions"]).iter().any(waits));
    let freed = Vec::from_iter(ending.filter_map(forecast));
    items(&plan["services"]).iter().filter_map(forecast).find_map(|slot| {
        let is_freed = |id| freed.iter().any(|it| it.group == slot.group && it.id == id);
        slot.refusal.filter(|_| !slot.held_by.into_iter().flatten().any(is_freed))
    })
}

/// Reports a problem that came before any result, and returns the exit code.
pub fn fail(problem: Problem, args: &Args) -> u8 {
    let code = if problem.trouble == Trouble::Engine { EXIT_ENGINE } else { EXIT_SETUP };
    if !args.has(JSON) {
        return output::print_text("", vec![problem]).max(code);
    }
    let errors = [StoredProblem::from(&problem)];
    output::print_json(&json!({ "hosts": [], "errors": errors, "exit_code": code }), code)
}

fn row<'r>(rollout: &Rollout<'r>, host: &'r HostResult) -> Row<'r> {
    let mut answer = &Value::Null;
    let (result, exit_code, error) = match &host.end {
        None => ("skipped", EXIT_REFUSED, None),
        Some(DeliveryEnd::Unknown(problem)) => ("unknown", EXIT_ENGINE, Some(problem.clone())),
        Some(DeliveryEnd::Untouched(problem)) => match problem.cause {
            Cause::Unreachable | Cause::NoAnswer => {
                ("unreachable", EXIT_ENGINE, Some(problem.clone()))
            }
            _ => ("refused", EXIT_REFUSED, Some(problem.clone())),
        },
        Some(DeliveryEnd::Answered(answered)) => {
            answer = &answered.document;
            let code =
                u8::deserialize(&answer["exit_code"]).ok().filter(|code| *code <= EXIT_REFUSED);
            let of_plan = if code == Some(0) { "planned" } else { "failed" };
            (
                answer["result"].as_str().unwrap_or(of_plan),
                code.unwrap_or(EXIT_ENGINE),
                answered.error(),
            )
        }
    };
    Row {
        name: &host.name,
        address: rollout.fleet.host(&host.name).map_or("", |known| &known.address),
        result,
        error: error.as_ref().map(StoredProblem::from),
        pack_bytes: host.pack_bytes,
        answer,
        update: host.update.as_ref().map(|end| UpdatePart {
            result: end.name(),
            version: end.version().ok().map(ToString::to_string),
            error: end.version().err().map(StoredProblem::from),
        }),
        exit_code: match host.update {
            Some(UpdateEnd::Returned(_) | UpdateEnd::Silent(_)) => EXIT_ENGINE,
            Some(UpdateEnd::Refused(_)) => EXIT_REFUSED,
            Some(UpdateEnd::Updated(_) | UpdateEnd::Current(_)) | None => exit_code,
        },
    }
}

fn detail(row: &Row<'_>) -> String {
    let release = &row.answer["services"][0]["release"];
    match &row.error {
        // The notes explain a host that did not run anything.
        Some(error) if row.answer.is_null() && error.reason == row.result => "see below".to_owned(),
        Some(error) if row.answer.is_null() => error.reason.clone(),
        Some(StoredProblem { reason, message, .. }) => {
            // A command that is cut off, or meant for the host, would mislead. The notes have it.
            let message = message.split('`').next().unwrap_or_default();
            let more = if message.chars().count() > DETAIL_CHARS_MAX { "…" } else { "" };
            format!("{reason}: {message:.DETAIL_CHARS_MAX$}{more}")
        }
        None if row.answer.is_null() => "not tried: an earlier host is not good".to_owned(),
        None if has_result(row.answer, Outcome::Held)
            && items(&row.answer["services"]).len() == 1 =>
        {
            format!("release {} ({})", release["id"], short(text(&release["commit"])))
        }
        None => short(text(&row.answer["commit"]["target"])).to_owned(),
    }
}

fn has_result(answer: &Value, result: Outcome) -> bool {
    text(&answer["result"]).parse() == Ok(result)
}

/// The actions of a host, its errors with their resolutions, and the output of failed containers.
fn notes(row: &Row<'_>, errand: Errand<'_>, origin: &Origin<'_>) -> Vec<String> {
    let host = row.name;
    let effect = items(&row.answer["effect"]).iter();
    let mut lines: Vec<String> =
        effect.map(|line| format!("{host}: {}", origin.translate(text(line), None))).collect();
    let is_run = row.answer["run"].is_string();
    // Whoever lets a service go on has to hear what it still waits for, such as another verb.
    let lets_go_on = matches!(errand, Errand::Follow(_) | Errand::Remedy(_));
    for service in items(&row.answer["services"]) {
        let name = text(&service["name"]);
        let subject = format!("{host}: {name}");
        let mut own = Vec::new();
        for action in items(&service["actions"]) {
            let [step, member, reason, detail] =
                ["action", "compose_service", "reason", "detail"].map(|key| text(&action[key]));
            let is_stuck = |reason: Reason| {
                reason.needs_operator()
                    || !is_run && reason.is_pending()
                    || lets_go_on && reason == Reason::Deferred
            };
            if step != Step::Nothing.name() {
                let lead = if is_run && !detail.is_empty() { "; before:" } else { "" };
                own.push(format!("{subject}: {step} {member} ({reason}){lead} {detail}"));
            } else if reason.parse().is_ok_and(is_stuck) {
                own.push(format!("{subject}: {member} stays ({reason}) {detail}"));
            }
        }
        if has_result(service, Outcome::Paused) {
            own.extend(
                items(&service["notes"]).iter().map(|note| format!("{host}: {}", text(note))),
            );
        }
        let lease = &service["lease"];
        let errors =
            [&service["error"], if row.error.is_some() { &lease["refusal"] } else { &Value::Null }];
        own.extend(errors.iter().flat_map(|error| explain(&subject, error)));
        if lease["refusal"].is_null() && lease["needed"] == true && lease["held_by"].is_null() {
            own.push(format!("{subject}: needs a slot; FleetLock does not tell if one is free"));
        }
        lines.extend(own.iter().map(|line| origin.translate(line, Some(name))));
        let evidence = Vec::<ContainerEvidence>::deserialize(&service["evidence"]);
        lines.extend(last_output::lines(&evidence.unwrap_or_default(), "  "));
        if errors.iter().any(|error| Cause::from_key(text(&error["reason"])) == Cause::LeaseTaken) {
            lines.push("  -> if this push is the fix, push it to the holder first: `renew fleet status` shows it with lease_kept".to_owned());
        }
        if has_result(service, Outcome::Refused) && is_run {
            lines.push(format!("{subject}: the host keeps the commit, and tries it in each run"));
        }
        if has_result(service, Outcome::Held) {
            lines.push(format!("{subject}: held until `renew push follow {host} {name}`"));
        }
    }
    let mut own: Vec<String> =
        items(&row.answer["errors"]).iter().flat_map(|error| explain(host, error)).collect();
    if let Some(UpdatePart { version, error, .. }) = &row.update {
        own.extend(version.as_ref().map(|version| format!("{host}: runs renew {version}")));
        own.extend(explain(host, &json!(error)));
    }
    if row.answer.is_null() {
        own.extend(explain(host, &json!(row.error)));
    }
    lines.extend(own.iter().map(|line| origin.translate(line, None)));
    lines
}

fn explain(subject: &str, error: &Value) -> Vec<String> {
    let Ok(error) = StoredProblem::deserialize(error) else { return Vec::new() };
    let mut lines = vec![format!("{subject}: {}", error.message.replace('\n', "; "))];
    lines.extend((!error.resolution.is_empty()).then(|| format!("  -> {}", error.resolution)));
    lines
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::push::protocol::FollowRequest;

    #[test]
    fn the_wrong_verb_leads_to_the_right_one() {
        let origin = Origin { name: "web1", ssh_host: String::new() };
        let order = FollowRequest { service: "app".to_owned() };
        let waits =
            json!({ "action": "none", "reason": "deferred", "detail": "`renew approve app`" });
        for (service, verb) in [
            (json!({ "result": "paused", "notes": ["`renew resume app` ends it"] }), "resume"),
            (json!({ "result": "deferred", "actions": [waits] }), "approve"),
        ] {
            let answer = &json!({ "run": "1", "services": [service] });
            let row = Row {
                name: "web1",
                address: "",
                result: "",
                error: None,
                pack_bytes: None,
                answer,
                update: None,
                exit_code: 0,
            };
            let said = notes(&row, Errand::Follow(&order), &origin).concat();
            assert!(said.contains(&format!("`renew push {verb} web1 app`")), "{said}");
        }
    }

    #[test]
    fn a_holder_stops_the_push_unless_that_ends_its_change_first() {
        let plan = |reason, lease| json!({ "services": [{ "actions": [{ "reason": reason }], "lease": lease }] });
        let refusal = json!({ "reason": "lease_taken", "message": "", "resolution": "" });
        let waiting = plan(
            "image",
            json!({ "group": "g", "id": "b", "needed": true, "held_by": ["a"], "refusal": refusal }),
        );
        for (reason, group, id, stops) in [
            ("image", "g", "a", false),
            ("settled", "g", "a", false),
            ("deferred", "g", "a", false),
            ("paused", "g", "a", true),
            ("quarantined", "g", "a", true),
            ("settled", "other", "a", true),
            ("image", "g", "c", true),
        ] {
            let earlier = plan(reason, json!({ "group": group, "id": id, "needed": false }));
            assert_eq!(
                lease_refusal(&waiting, &[&earlier, &waiting]).is_some(),
                stops,
                "{earlier}"
            );
        }
    }
}

//! Prints the results of a push as a table or as JSON, and picks the exit code. Text from a host is
//! never printed as it came.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::cli::command::{Args, JSON};
use crate::cli::last_output;
use crate::cli::output::{self, EXIT_SETUP};
use crate::cli::screen::Screen;
use crate::cli::sync::{EXIT_ENGINE, EXIT_REFUSED};
use crate::cli::table::Table;
use crate::cli::untrusted_text::one_line;
use crate::decide::outcome::Outcome;
use crate::decide::plan::{Reason, Step};
use crate::problem::{Cause, Problem, Trouble};
use crate::push::sender::delivery::{DeliveryEnd, Errand};
use crate::push::sender::rollout::{HostResult, Rollout};
use crate::push::sender::self_update::UpdateEnd;
use crate::reconcile::short;
use crate::state::history::{ContainerEvidence, StoredProblem};

/// Length at which the table cuts a message off.
const DETAIL_CHARS_MAX: usize = 70;

#[derive(Serialize)]
struct Row<'r> {
    name: &'r str,
    address: &'r str,
    result: &'r str,
    error: Option<StoredProblem>,
    pack_bytes: Option<u64>,
    answer: &'r Value,
    #[serde(rename = "self")]
    update: Option<UpdatePart>,
    exit_code: u8,
}

#[derive(Serialize)]
struct UpdatePart {
    result: &'static str,
    version: Option<String>,
    error: Option<StoredProblem>,
}

/// Prints the results, and returns the exit code: 2 wins over 1, and 1 over 3.
pub fn print(rollout: &Rollout<'_>, results: &[HostResult], args: &Args) -> u8 {
    let rows: Vec<Row<'_>> = results.iter().map(|result| row(rollout, result)).collect();
    let mut ranked = [EXIT_ENGINE, EXIT_SETUP, EXIT_REFUSED].into_iter();
    let code = ranked.find(|code| rows.iter().any(|row| row.exit_code == *code)).unwrap_or(0);
    if args.has(JSON) {
        let commit = match rollout.errand {
            Errand::Deploy(shipment) | Errand::Plan(shipment) => Some(&shipment.commit.id),
            Errand::Rollback(_) | Errand::Follow(_) | Errand::Recall => None,
        };
        let document = json!({
            "run": rollout.run, "commit": commit, "hosts": rows, "errors": [], "exit_code": code,
        });
        return output::print_json(&document, code);
    }
    let mut table = Table::new(&["HOST", "ADDRESS", "RESULT", "SELF", "DETAIL"]);
    for row in &rows {
        let update = row.update.as_ref().map_or("-", |update| update.result);
        table.row(&[row.name, row.address, row.result, update, &detail(row)].map(one_line));
    }
    let notes: Vec<String> = rows.iter().flat_map(notes).collect();
    let gap = if notes.is_empty() { "" } else { "\n" };
    let screen = Screen::of_stdout();
    output::print_text(
        &(table.render(screen.table_width()) + gap + &screen.quote(&notes)),
        Vec::new(),
    )
    .max(code)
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
        Some(error) if row.answer.is_null() => error.reason.clone(),
        Some(StoredProblem { reason, message, .. }) => {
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
fn notes(row: &Row<'_>) -> Vec<String> {
    let (host, mut lines) = (row.name, Vec::new());
    for service in items(&row.answer["services"]) {
        let subject = format!("{host}: {}", text(&service["name"]));
        for action in items(&service["actions"]) {
            let [step, name, reason, detail] =
                ["action", "compose_service", "reason", "detail"].map(|key| text(&action[key]));
            if step != Step::Nothing.name() {
                lines.push(format!("{subject}: {step} {name} ({reason}) {detail}"));
            } else if reason.parse().is_ok_and(Reason::needs_operator) {
                lines.push(format!("{subject}: {name} stays ({reason}) {detail}"));
            }
        }
        lines.extend(explain(&subject, &service["error"]));
        let evidence = Vec::<ContainerEvidence>::deserialize(&service["evidence"]);
        lines.extend(last_output::lines(&evidence.unwrap_or_default(), "  "));
        if Cause::from_key(text(&service["error"]["reason"])) == Cause::LeaseTaken {
            lines.push("  -> if this push is the fix, push it to the holder first".to_owned());
        }
        if has_result(service, Outcome::Refused) && row.answer["run"].is_string() {
            lines.push(format!("{subject}: the host keeps the commit, and tries it at each tick"));
        }
        if has_result(service, Outcome::Held) {
            let name = text(&service["name"]);
            lines.push(format!("{subject}: held until `renew push follow {host} {name}`"));
        }
    }
    lines.extend(items(&row.answer["errors"]).iter().flat_map(|error| explain(host, error)));
    if let Some(UpdatePart { version, error, .. }) = &row.update {
        lines.extend(version.as_ref().map(|version| format!("{host}: runs renew {version}")));
        lines.extend(explain(host, &json!(error)));
    }
    if row.answer.is_null() {
        lines.extend(explain(host, &json!(row.error)));
    }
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

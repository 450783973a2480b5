//! The newest commit and both answers, as text.

use crate::cli::printing::progress;
use crate::cli::printing::screen::{Screen, Tone};
use crate::cli::printing::table::Table;
use crate::cli::printing::untrusted_text::one_line;
use crate::status::time::ago;
use crate::status::{Conditions, HeadPart, HostStatus, ServiceStatus};
use renew_core::answers::ServiceAnswers;
use renew_core::config::hints;
use renew_core::decide::answers::{AgainstGit, CommitResult};
use renew_stacks::source::target::short;

/// Names the newest commit, and says whether it runs.
pub fn head(status: &HostStatus, screen: Screen) -> String {
    let Some(HeadPart { commit, subject, author, at, .. }) = status.head_part() else {
        return String::new();
    };
    let age = at.map(|at| format!(", {}", ago(at, status.at))).unwrap_or_default();
    let answer = status.answer();
    let (words, tone) = in_words(answer.result);
    let line = format!("Commit {} {words}: {subject} ({author}{age})", short(&commit));
    screen.paint(&screen.quote(&[line]), tone)
        + &screen.paint(&screen.quote(&answer.caveats), Tone::Waiting)
}

/// Continues the words "the commit".
pub fn in_words(result: CommitResult) -> (&'static str, Tone) {
    match result {
        CommitResult::Success => ("runs", Tone::Good),
        CommitResult::Pending => ("is pending", Tone::Waiting),
        CommitResult::Failure => ("fails", Tone::Bad),
    }
}

/// A row for each compose service, and a line for each deployment.
pub fn table(services: &[&ServiceStatus], conditions: &Conditions, screen: Screen) -> String {
    let mut table = Table::new(&["NOW", "GIT", "HEALTH", ""]);
    let mut tones = Vec::new();
    for ServiceStatus { name, answers, .. } in services {
        for answer in answers.all().iter().filter(|answer| answer.key.is_some()) {
            // A failure is explained among the problems.
            let detail = answer.detail(name).filter(|_| answer.git != AgainstGit::Failed);
            let detail = hints::with_config(&conditions.beside(&detail.unwrap_or_default()));
            table.row(
                &[&answer.name_in(name), answer.git.words(), answer.health.name(), &detail]
                    .map(one_line),
            );
            tones.push(match answer.git == AgainstGit::Failed || answer.is_ailing() {
                true => Tone::Bad,
                false if answer.is_green() => Tone::Good,
                false => Tone::Waiting,
            });
        }
    }
    let mut blocks = if table.is_empty() { Vec::new() } else { table.blocks(screen.width) };
    for (block, tone) in blocks.iter_mut().skip(1).zip(tones) {
        *block = screen.paint(block, tone);
    }
    blocks.concat()
        + &screen.quote(&Vec::from_iter(services.iter().filter_map(|it| progress(&it.answers))))
}

fn progress(service: &ServiceAnswers) -> Option<String> {
    Some(progress::line(&service.name, service.change.as_ref()?, service.at))
}

//! The last touches to the words of a line.

use crate::decide::next_command::NextCommand;
use crate::events::event::RunEvent;
use crate::events::line::{EventLevel, EventLine, EventName};
use crate::events::title;
use crate::state::StoredKey::Known;
use renew_base::problem::Cause;

/// Words a line for its reader. The words by which a problem is known stay as they are.
pub(super) fn polish(line: &mut EventLine) {
    let Some(service) = &line.service else {
        let title =
            title::of_host(&Cause::from_key(&line.reason)).filter(|_| line.is(EventName::Failed));
        line.title = line.title.take().or(title.map(str::to_owned));
        return;
    };
    for next in
        NextCommand::ALL.iter().filter(|next| line.resolution.contains(&next.command(service)))
    {
        line.msg = next.leave_out(&line.msg, service);
    }
}

/// Gives a line what all lines of its `run` say.
pub(super) fn add_circumstances(line: &mut EventLine, run: &RunEvent<'_>) {
    line.result = Some(Known(run.result));
    line.runs_now =
        run.details.filter(|_| line.level != EventLevel::Info).and_then(|it| it.runs_now.clone());
    if let (Known(name), Some(serving)) =
        (&line.event, run.details.and_then(|it| it.serving.as_ref()))
    {
        line.title = line.title.take().or_else(|| title::of_problem(*name, serving, run.change));
    }
    // A change has it among its causes.
    if let Some(order) = run.details.and_then(|it| it.order).filter(|_| line.change.is_none()) {
        line.msg += &format!(" (after {order})");
    }
    line.commit = (!run.commit.is_empty()).then(|| run.commit.to_owned());
}

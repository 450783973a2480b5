//! The last touches to the words of a line.

use crate::decide::next_command::NextCommand;
use crate::events::line::{EventLine, EventName};
use crate::events::title;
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

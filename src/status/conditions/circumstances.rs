//! What the finder of a condition knows of the host as a whole.

use crate::status::host::HostStatus;
use renew_base::problem::Problem;

pub(super) struct Circumstances<'a> {
    pub status: &'a HostStatus,
    pub engine_error: Option<&'a Problem>,
    /// True if nobody has looked after some service for a long time.
    pub have_runs_stopped: bool,
}

impl Circumstances<'_> {
    /// The problem of the engine, if that leaves open whether a service runs. A daemon reports it itself.
    pub fn doubt(&self) -> Option<&Problem> {
        let HostStatus { live, services, .. } = self.status;
        self.engine_error
            .filter(|_| live.is_none() && services.iter().any(|it| it.is_believed_to_run()))
    }
}

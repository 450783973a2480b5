//! The component that serves the pages with a login on `web.listen`, and what they get from the daemon.

use std::sync::Arc;
use std::sync::mpsc::SyncSender;

use chrono::{DateTime, Utc};

use super::queries::Queries;
use super::requests::{Message, forward};
use super::supervisor::Supervisor;
use crate::control::{Caller, ControlCommand, Press, Reply, ServiceCommand};
use crate::status::HostScan;
use crate::web::{self, Backend};
use renew_base::problem::Problem;
use renew_core::config::{Config, Service};
use renew_core::state::history::ContainerEvidence;

/// Asks the engine for the last output of the containers of a service.
pub type ReadOutput = fn(&Config, &Service) -> Result<Vec<ContainerEvidence>, Problem>;

pub struct Pages {
    queries: Arc<Queries>,
    inbox: SyncSender<Message>,
    read_output: ReadOutput,
}

impl Pages {
    pub fn new(
        queries: &Arc<Queries>,
        inbox: &SyncSender<Message>,
        read_output: ReadOutput,
    ) -> Arc<Pages> {
        Arc::new(Pages { queries: Arc::clone(queries), inbox: inbox.clone(), read_output })
    }

    /// Starts, restarts or stops the component as `config` says.
    pub fn follow(self: &Arc<Self>, supervisor: &mut Supervisor, config: &Config) {
        // The origin may have the name of the host in it, which can come late.
        let setting = config.web.as_ref().map(|it| format!("{} {}", it.listen, it.url.origin()));
        supervisor.ensure(web::NAME, setting, || {
            let (pages, settings) = (Arc::clone(self), config.web.clone());
            Box::new(move |ending, ready| match &settings {
                Some(settings) => web::serve(settings, pages.clone(), ending, ready),
                None => Ok(()),
            })
        });
    }
}

impl Backend for Pages {
    fn config(&self) -> Arc<Config> {
        self.queries.shared.config()
    }

    fn now(&self) -> DateTime<Utc> {
        self.queries.clock.now()
    }

    fn scan<'c>(&self, config: &'c Arc<Config>) -> HostScan<'c> {
        self.queries.scan(config)
    }

    fn output(
        &self,
        config: &Config,
        service: &Service,
    ) -> Result<Vec<ContainerEvidence>, Problem> {
        (self.read_output)(config, service)
    }

    fn order(&self, service: &str, command: ServiceCommand, press: Press) -> Reply {
        let command = ControlCommand::Service(service.to_owned(), command);
        forward(&self.inbox, command, Caller::Page(press))
    }
}

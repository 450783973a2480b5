//! Lists the buttons of a service: the commands that would do something now, each with what it would do.
//! Whether an order can be carried out is left to its command.

use crate::control::{PauseTerms, ServiceCommand, ServiceOrder};
use crate::status::page::{Button, Weight};
use crate::status::time::minute;
use crate::status::{KeptRelease, ServiceStatus};
use renew_base::text::sanitize::short_id;
use renew_core::state::releases::destination::Past;
use renew_core::state::{AsShown, OrderStage, Release, StateDir, releases};
use renew_reconcile::{find_release, find_release_for_data};

/// A button with its command.
pub struct Offer {
    pub command: ServiceCommand,
    pub button: Button,
}

/// The offers of a service. It has none during a deployment, whose end may make any of them wrong.
pub fn of(state: &StateDir, stored: &ServiceStatus) -> Vec<Offer> {
    let seen = AsShown::of(&stored.record, stored.paused.as_ref(), &stored.answers.sites);
    let mut offers = Offers { stored, seen, all: Vec::new() };
    if stored.paused.is_some() {
        let effect = "The pause ends, and a run begins at once. It deploys what has waited.";
        offers.add(ServiceCommand::Resume, "Resume", [effect], Weight::Change);
    } else if !stored.answers.is_deploying() {
        offers.approve();
        offers.accept();
        offers.go_on();
        offers.jobs();
        offers.everyday();
        offers.rollbacks(state);
    }
    offers.all
}

struct Offers<'a> {
    stored: &'a ServiceStatus,
    seen: AsShown,
    all: Vec<Offer>,
}

impl Offers<'_> {
    /// Adds an offer, which stands beside advice to run its command without options.
    fn add(
        &mut self,
        command: ServiceCommand,
        label: &str,
        effect: impl IntoIterator<Item = impl Into<String>>,
        weight: Weight,
    ) -> &mut Button {
        let (verb, arguments) = command.words();
        let service = self.stored.name.clone();
        let button = Button {
            key: [vec![verb.to_owned()], arguments].concat().join(" "),
            label: label.to_owned(),
            effect: effect.into_iter().map(Into::into).collect(),
            weight,
            commands: vec![format!("renew {verb} {service}")],
            seen: self.seen.clone(),
            service,
        };
        &mut self.all.push_mut(Offer { command, button }).button
    }

    fn approve(&mut self) {
        let Some(request) = &self.stored.record.approvals.request else { return };
        let effect =
            [vec!["renew deploys exactly this change:".to_owned()], request.changes.clone()]
                .concat();
        let order = ServiceCommand::Order(ServiceOrder::Approve(request.id.clone()));
        let button = self.add(order, "Approve", effect, Weight::Change);
        button.commands.push(format!("{} {}", button.commands[0], request.id));
    }

    fn accept(&mut self) {
        let ServiceStatus { record, answers, .. } = self.stored;
        if record.consent.open.iter().any(|refusal| refusal.needs_shell) {
            return;
        }
        let mut parts = Vec::from_iter(record.consent.open.iter().map(|it| it.description.clone()));
        if parts.is_empty() && !self.stored.is_own_stack() {
            parts.extend(
                record.unlike().map(|(name, _)| format!("{name} is recreated as git declares it")),
            );
        }
        parts.extend(
            answers.left_networks.iter().map(|it| format!("{it} is recreated as git declares it")),
        );
        parts.extend(
            answers
                .spared_orphans
                .iter()
                .map(|it| format!("the container of {} is removed", it.service)),
        );
        let spared = record.spared_by_upgrade.iter().flatten();
        parts.extend(
            spared
                .map(|it| format!("{} gets git's version of its image and files", it.key.service)),
        );
        let lost = answers.sites.losses().map(|(site, ..)| record.hide_secrets(site));
        parts.extend(lost.map(|site| format!("{site} is forgotten until it answers again")));
        if !parts.is_empty() {
            parts.insert(
                0,
                "A run goes ahead with this. It carries no data over, and removes no volume:"
                    .to_owned(),
            );
            self.add(ServiceCommand::Order(ServiceOrder::Accept), "Accept", parts, Weight::Grave);
        }
    }

    /// Retry, follow and start.
    fn go_on(&mut self) {
        let ServiceStatus { record, answers, .. } = self.stored;
        let order = ServiceCommand::Order;
        let head = answers
            .head
            .as_ref()
            .map(|it| format!(", which was {} at the last look", short_id(&it.commit)));
        let newest = format!("A run deploys the newest commit{}.", head.unwrap_or_default());
        if !record.quarantine.is_empty()
            || !record.delays.is_empty()
            || self.stored.error().is_some()
        {
            let hold =
                record.hold.as_ref().map(|it| format!("The hold on release {} ends.", it.release));
            let effect = ["What has failed is tried once more.".to_owned()].into_iter().chain(hold);
            self.add(
                order(ServiceOrder::Retry),
                "Retry",
                effect.chain([newest.clone()]),
                Weight::Change,
            );
        }
        if record.hold.is_some()
            || record.order.as_ref().is_some_and(|it| it.stage == OrderStage::Open)
        {
            let effect = [
                "The rollback no longer holds. The version that it has left comes back, unless git has another by now or renew has quarantined it.",
                &newest,
            ];
            self.add(order(ServiceOrder::Follow), "Follow git", effect, Weight::Change);
        }
        let stopped = Vec::from_iter(self.stored.stops().iter().map(|it| it.key.service.as_str()));
        if !stopped.is_empty() {
            let effect = format!(
                "{} will start again, with any change that has waited only for that.",
                stopped.join(", ")
            );
            let button = self.add(order(ServiceOrder::Start), "Start", [effect], Weight::Change);
            // The record knows of a stop only after a run.
            button.key += &format!(" {}", stopped.join(" "));
        }
    }

    fn jobs(&mut self) {
        let stored = self.stored;
        for job in stored.job_parts().iter().filter(|job| job.running_since.is_none()) {
            let (name, release) = (job.compose_service, stored.record.release);
            let effect = format!(
                "The job {name} runs once now, from release {release}. Nothing is deployed."
            );
            let order = ServiceCommand::Order(ServiceOrder::Job(name.to_owned()));
            self.add(order, &format!("Run {name}"), [effect], Weight::Plain).commands[0] +=
                &format!(" {name}");
        }
    }

    fn everyday(&mut self) {
        let effect = "A run begins now. It fetches git, deploys what differs and may go ahead, and heals what is down.";
        self.add(ServiceCommand::Sync, "Sync", [effect], Weight::Plain);
        let effect = "renew leaves the containers as they are: it deploys nothing, heals nothing and starts no job.";
        for (label, duration) in [("Pause for 2 hours", Some("2h")), ("Pause until resumed", None)]
        {
            let terms = PauseTerms { duration: duration.map(str::to_owned), reason: None };
            self.add(ServiceCommand::Pause(terms), label, [effect], Weight::Plain);
        }
    }

    /// Offers each earlier release, and the present one if a command without `--to` would mean it.
    fn rollbacks(&mut self, state: &StateDir) {
        let ServiceStatus { name, record, history, .. } = self.stored;
        let usual = find_release(state, name, record, None).ok().map(|it| it.id);
        let usual_with_data = find_release_for_data(state, name, record, None).ok().map(|it| it.id);
        let kept = KeptRelease::list(state, name, record, history);
        let past = Past::load(state, name, record);
        let mut all = releases::load(state, name);
        all.retain(|release| release.id < record.release);
        all.push(Release::of(record));
        for release @ Release { id, .. } in all.iter().rev() {
            let mut effect = vec![format!(
                "{name} goes to commit {}, and is held there whatever is pushed.",
                short_id(&release.commit)
            )];
            for image in kept.iter().filter(|it| it.id == *id).flat_map(|it| &it.other_images) {
                let reference = image.declared.as_deref().unwrap_or(short_id(&image.image_id));
                effect.push(format!("{} gets the image {reference}.", image.compose_service));
            }
            let commands = |is_usual: bool, option: &str| {
                let named = format!("renew rollback {name} --to {id}{option}");
                Vec::from_iter(
                    [named]
                        .into_iter()
                        .chain(is_usual.then(|| format!("renew rollback {name}{option}"))),
                )
            };
            if *id < record.release || usual == Some(*id) {
                let (order, label) =
                    (ServiceOrder::Rollback(Some(*id)), format!("Roll back to release {id}"));
                let values = past.destination(release, &[]).describe();
                let effect = effect.iter().chain(&values).map(String::as_str);
                let effect = effect.chain(["No data goes back."]);
                self.add(ServiceCommand::Order(order), &label, effect, Weight::Grave).commands =
                    commands(usual == Some(*id), "");
            }
            let copies = record.data.going_back(record, release);
            let snapshot = copies.iter().find(|it| !it.is_gone());
            if let Some(copy) =
                snapshot.filter(|_| *id < record.release || usual_with_data == Some(*id))
            {
                effect.extend(past.destination(release, &copies).describe());
                effect.push(format!(
                    "Its data goes back to {}. What was written since is set aside, and only a command on the host brings it back.",
                    minute(copy.taken)
                ));
                let (order, label) = (
                    ServiceOrder::RollbackWithData(*id),
                    format!("Roll back to release {id} with its data"),
                );
                self.add(ServiceCommand::Order(order), &label, effect, Weight::Grave).commands =
                    commands(usual_with_data == Some(*id), " --with-data");
            }
        }
    }
}

//! Finds the jobs that doco-cd or Ofelia runs by the labels of a stack, and says what to write for them.

use std::collections::BTreeMap;

use super::parts;
use super::tree::Tree;
use crate::init::entry::DraftService;
use renew_base::text::yaml::{Incomplete, Yaml};
use renew_core::decide::timing::schedule::Schedule;

/// The labels of doco-cd that say nothing which a job of renew lacks.
const COVERED: &[&str] = &["enabled", "schedule", "execution_mode", "skip_running"];

/// The same for Ofelia, whose other labels become keys of the compose service.
const COVERED_IN_OFELIA: &[&str] = &[
    "schedule",
    "command",
    "image",
    "user",
    "environment",
    "volume",
    "network",
    "no-overlap",
    "delete",
];

/// The labels of one job, without what they all begin with.
type Labels<'y> = BTreeMap<&'y str, &'y str>;

/// Returns the notes on the jobs of a stack; none if it has no such labels.
pub fn notes(tree: &Tree, service: &DraftService) -> Vec<String> {
    let documents = parts::documents(tree, service).into_iter();
    let found = documents.flat_map(|yaml| notes_on(&yaml.unwrap_or_else(Incomplete::known_part)));
    found.map(|note| format!("{}: {note}", service.name)).collect()
}

fn notes_on(yaml: &Yaml) -> Vec<String> {
    let mut notes = Vec::new();
    for service in yaml.keys(&["services"]) {
        let (mut of_doco_cd, mut of_ofelia) = (Labels::new(), BTreeMap::<_, Labels<'_>>::new());
        for (label, value) in labels(yaml, service) {
            of_doco_cd.extend(label.strip_prefix("cd.doco.job.").map(|key| (key, value)));
            let parts = label.strip_prefix("ofelia.job-").and_then(|rest| rest.split_once('.'));
            if let Some((kind, (name, key))) =
                parts.and_then(|(kind, it)| Some((kind, it.rsplit_once('.')?)))
            {
                of_ofelia.entry((kind, name)).or_default().insert(key, value);
            }
        }
        if of_doco_cd.contains_key("schedule") && of_doco_cd.get("enabled") != Some(&"false") {
            let step = format!("Give {service} `profiles: [jobs]`");
            notes.push(advice("doco-cd", service, &step, &of_doco_cd, COVERED));
        }
        for ((kind, name), labels) in &of_ofelia {
            let step = match *kind {
                "exec" => format!(
                    "No job runs inside another container, so add a compose service {name} with its \
                     command and `profiles: [jobs]`, which reaches {service} by its name or its volumes"
                ),
                _ => format!(
                    "Add a compose service {name} with an image, its command and `profiles: [jobs]`"
                ),
            };
            notes.push(advice("Ofelia", name, &step, labels, COVERED_IN_OFELIA));
        }
    }
    notes
}

/// The labels of a compose service, written as a list or as a mapping.
fn labels<'y>(yaml: &'y Yaml, service: &str) -> Vec<(&'y str, &'y str)> {
    let listed = yaml.values(&["services", service, "labels"]).into_iter();
    let mapped = yaml.keys(&["services", service, "labels"]).into_iter();
    let mapped =
        mapped.filter_map(|key| Some((key, yaml.value(&["services", service, "labels", key])?)));
    listed.filter_map(|it| it.split_once('=')).chain(mapped).collect()
}

fn advice(tool: &str, job: &str, step: &str, labels: &Labels<'_>, covered: &[&str]) -> String {
    let written = labels.get("schedule").copied().unwrap_or_default();
    let mut lost = Vec::from_iter(
        labels.keys().filter(|it| !covered.contains(it)).map(|it| format!("`{it}`")),
    );
    let schedule = translated(written).unwrap_or_else(|| {
        lost.push(format!("the schedule `{written}`"));
        "…".to_owned()
    });
    let lost = match lost.is_empty() {
        true => String::new(),
        false => format!(" There is no counterpart of {}.", lost.join(", ")),
    };
    format!(
        "{tool} runs the job {job}, and renew does not read its labels. {step}, and write \
         `x-renew: {{ jobs: {{ {job}: {{ schedule: \"{schedule}\" }} }} }}`.{lost} Then take the labels \
         out and switch the scheduler of {tool} off, or the job runs twice (docs/jobs.md)"
    )
}

/// The schedule as renew reads it. Of six fields the first is the second, which renew does not have.
fn translated(written: &str) -> Option<String> {
    let fields = Vec::from_iter(written.split_whitespace());
    if let [seconds, "*", "*", "*", "*", "*"] = fields[..]
        && let Some(Ok(step @ 1..=30)) = seconds.strip_prefix("*/").map(str::parse::<u8>)
    {
        return Some(format!("@every {step}s"));
    }
    let has_second = fields.len() == 6 && fields[0].parse::<u8>().is_ok();
    let schedule = fields[usize::from(has_second)..].join(" ").replace('?', "*");
    Schedule::parse(&schedule).is_ok().then_some(schedule)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn notes_for(labels: &str) -> String {
        notes_on(&Yaml::read(&format!("services:\n  db:\n    labels: {labels}\n")).unwrap())
            .join("\n")
    }

    #[test]
    fn the_labels_of_another_scheduler_become_advice() {
        for (labels, expected) in [
            (
                "{cd.doco.job.enabled: 'true', cd.doco.job.schedule: '0 3 * * *', cd.doco.job.stop_services: web}",
                [
                    "Give db `profiles: [jobs]`",
                    "db: { schedule: \"0 3 * * *\" }",
                    "counterpart of `stop_services`.",
                ],
            ),
            (
                "['ofelia.job-exec.dump.schedule=0 30 2 * * *', 'ofelia.job-exec.dump.command=pg_dump a=b']",
                ["reaches db by its name", "dump: { schedule: \"30 2 * * *\" }", "}`. Then take"],
            ),
            (
                "{ofelia.job-run.poll.schedule: '5,10 * * * * *', ofelia.job-run.poll.tty: 'true'}",
                [
                    "Add a compose service poll",
                    "of `tty`, the schedule `5,10 * * * * *`.",
                    "of Ofelia off",
                ],
            ),
        ] {
            let notes = notes_for(labels);
            assert!(expected.iter().all(|it| notes.contains(it)), "{notes}");
        }
        assert_eq!(notes_for("{cd.doco.job.enabled: 'false', cd.doco.job.schedule: '@daily'}"), "");
        assert_eq!(translated("*/10 * * * * *").unwrap(), "@every 10s");
        assert_eq!(notes_for("[ofelia.enabled=true]"), "");
    }
}

//! Notices that are too long for their receiver.

use serde_json::json;

use super::{Host, failed, line};
use crate::notices::markup::Markup;
use crate::notices::preset::Notice;
use renew_core::config::{self, Notify, NotifyKind};
use renew_core::events::EventLine;
use renew_test_kit::random::Random;

const RETRY: &str = "`renew retry shop`";

fn discord(line: EventLine) -> Notice {
    let host = Host::new(json!([{ "kind": "discord", "command": ["true"] }]));
    let receiver = host.config.notify[0].clone();
    Notice { receiver, line, config: config::SYSTEM_FILE.into() }
}

/// A failure of two programs with five such lines each.
fn with_output(output: &str) -> EventLine {
    let mut line = failed();
    let evidence = &mut line.change.as_mut().unwrap().evidence;
    evidence[0].output = (1..=5).map(|number| format!("{number}{output}")).collect();
    evidence.push(evidence[0].clone());
    evidence[1].compose_service = "db".to_owned();
    line
}

/// Text of any size, with wide characters and those that grow when they are disarmed.
fn words(random: &mut Random) -> String {
    let count_max = *random.pick(&[2, 20, 200, 2000]);
    let word =
        String::from_iter((0..4).map(|_| *random.pick(&["a ", "é", "日", "🦀", "&", "@", "<"])));
    word.repeat(random.between(1, count_max).try_into().unwrap())
}

#[test]
fn quotations_give_way_first_and_evenly() {
    let text = discord(with_output(&"x".repeat(300))).text();
    let whole = discord(failed()).text();
    assert!(text.ends_with(&whole[whole.find("\nWhat to do").unwrap()..]), "{text}");
    let quoted = text.lines().filter(|line| line.len() > 150 && line.ends_with("x…`"));
    assert_eq!(quoted.count(), 10, "{text}");
}

#[test]
fn a_long_refusal_keeps_the_way_out_at_its_end() {
    let way_out = "; move the data, then `renew accept shop`";
    let mut notice = discord(line(json!({ "msg": "a volume; ".repeat(900) + "more" + way_out })));
    for kind in NotifyKind::WORDS {
        notice.receiver.kind = NotifyKind::parse(kind).unwrap();
        for template in [None, Some("{detail}".to_owned())] {
            notice.receiver.template = template;
            assert!(notice.text().contains(way_out), "{kind}: {}", notice.text());
        }
    }
}

#[test]
fn no_cut_removes_what_to_do() {
    let example = discord(failed());
    for seed in 0..400 {
        let random = &mut Random::new(seed);
        let kind = NotifyKind::parse(random.pick::<&str>(NotifyKind::WORDS)).unwrap();
        let limit = match kind.word() {
            "pagerduty" => 1024,
            "discord" => 2000,
            "ntfy" => 4000,
            "telegram" => 4096,
            "slack" | "matrix" => 16_000,
            _ => 8000,
        };
        let line = EventLine {
            title: Some(words(random)),
            runs_now: Some(words(random)),
            msg: words(random) + *random.pick(&["\n", "`", "; `renew "]) + &words(random),
            resolution: format!("{} {RETRY} {}.", words(random), words(random)),
            ..with_output(&(words(random) + "\u{1b}a"))
        };
        // The standard text of a summary is the message alone.
        let has_template = limit < 2000 || random.chance(50);
        let template =
            has_template.then(|| format!("{{title}}\n{{detail}}{}{{remedy}}", words(random)));
        let advice = Markup::of(kind).disarm(&line.resolution);
        let receiver = Notify { kind, template, ..example.receiver.clone() };

        let text = Notice { receiver, line, ..example.clone() }.text();
        assert!(text.len() <= limit, "seed {seed}: {} bytes", text.len());
        assert!(text.contains(RETRY), "seed {seed}: the command stays in {text}");
        let is_too_long = advice.len() > limit * 2 / 3;
        assert!(is_too_long || text.contains(&advice), "seed {seed}: the advice stays in {text}");
    }
}

#[test]
fn a_title_is_one_line_that_fits_a_header() {
    let mut notice = discord(line(json!({ "title": "healed\r\nBcc: x\0".repeat(200) })));
    notice.receiver.template = Some("{title}".to_owned());
    let title = notice.text();
    assert!(title.starts_with("alpha: shop healed") && title.len() <= 250, "{title}");
    assert!(!title.contains(char::is_control), "{title}");
}

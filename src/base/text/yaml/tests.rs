//! Tests of the reading of YAML. The expected values are those of `docker compose config`.

use super::{Yaml, may_be_stack, seems_stack};

#[test]
fn aliases_blocks_and_doubled_quotes_hide_no_value() {
    for text in [
        "x-n: &n shop\nx-d: &d\n  image: w\nx-e: 1\nname: *n\nservices:\n  web: *d\n",
        "x: [&n shop, &d {image: w}]\nname: *n\nservices: {web: *d}\n",
        "x-i: &i w\nx-s: &s\n  web: {image: *i}\nname: shop\nservices: *s\n",
        "name: |-\n  shop\nservices:\n  web:\n    image: >- # why\n      w\n\n",
        "x: ['it''s [', '']\nname: shop\nservices:\n  web:\n    image:\n      w\n",
    ] {
        let yaml = Yaml::read(text).unwrap();
        assert!(yaml.is_stack(), "{text}");
        assert_eq!(yaml.values(&["name"]), ["shop"], "{text}");
        assert_eq!(yaml.values(&["services", "web", "image"]), ["w"], "{text}");
    }
}

#[test]
fn aliases_that_double_each_other_end() {
    let levels = (0..60).map(|n| format!("k{n}: &a{} [*a{n}, *a{n}]\n", n + 1));
    let text = format!("k: &a0 x\n{}name: shop\n", levels.collect::<String>());
    let known = Yaml::read(&text).unwrap_err().known_part();
    assert!(known.scalars().len() < 20_000);
    assert_eq!(known.value(&["name"]), Some("shop"));
}

#[test]
fn a_stack_that_is_not_recognised_is_suspected() {
    for (text, expected) in [
        ("--- {services: {web: {image: w}}}", true),
        ("? services\n: web: {image: w}", true),
        ("x: &all\n  services: {web: {image: w}}\n<<: *all", true),
        ("include: ['${PART}']", true),
        ("a: \"\nservices = 1", true),
        ("services:\n  - name: a", false),
        ("# services\nhttp:\n  services:\n    web: {}", false),
    ] {
        assert_eq!(may_be_stack(text), expected, "{text}");
    }
}

#[test]
fn every_spelling_of_a_document_has_the_same_values() {
    for text in [
        "name: shop # a: b\ninclude:\n- a.yml\n- path: b.yml\n  env_file: c\nservices:\n\n  \
         web: &web\n    command: |\n      image: no\n\n      it's\n    image: \"r:5/w#1\"\n  db:\n",
        "'name': 'shop'\r\ninclude: [a.yml, {path: [b.yml]}]\r\nservices:\r\n  \
         web: {command: 'a, image: no}', image: r:5/w#1}\r\n  db: {}\r\n",
        "name: shop\rinclude: [a.yml, {path: b.yml}]\rservices:\r  web:\r    image: r:5/w#1\r  db:\r",
        "{\"name\":\"shop\", \"include\": [\"a.yml\", {\"path\": \"b.yml\"}], # [\n\
         \"services\": {\n\"web\": {\"image\": \"r:5/w#1\"},\n\"db\": {}}}",
    ] {
        let yaml = Yaml::read(text).unwrap();
        assert_eq!(yaml.value(&["name"]), Some("shop"), "{text}");
        assert_eq!(yaml.values(&["include"]), ["a.yml"], "{text}");
        assert_eq!(yaml.values(&["include", "path"]), ["b.yml"], "{text}");
        assert_eq!(yaml.keys(&["services"]), ["web", "db"], "{text}");
        assert_eq!(yaml.values(&["services", "web", "image"]), ["r:5/w#1"], "{text}");
        // No beginning of it may panic.
        text.char_indices().for_each(|(at, _)| drop(Yaml::read(&text[..at])));
    }
}

/// Shows each value that is not empty as `LINE KEYS=VALUE`.
fn shown(yaml: &Yaml) -> String {
    let filled = yaml.scalars().iter().filter(|it| !it.value.is_empty());
    Vec::from_iter(filled.map(|it| format!("{} {}={}", it.line, it.keys.join("."), it.value)))
        .join(", ")
}

#[test]
fn values_and_lines_are_those_of_compose() {
    for (text, expected) in [
        ("a:\n  b: [\n    x,\n  y\n  ]\nc: z", "3 a.b=x, 4 a.b=y, 6 c=z"),
        ("a:\n  b: \"x\ny\"\n  c: 'x\nd: y'", "2 a.b=x y, 4 a.c=x d: y"),
        ("a: \"\\x41\\\"\"\n\"\\u0062\": echo 'x'", "1 a=A\", 2 b=echo 'x'"),
        ("a: ~\nb: null\nc: 'null'\nd:", "3 c=null"),
        ("a: |\n  x\n  y", "2 a=x\ny"),
        ("a:\r  b: x\r\nc: y", "2 a.b=x, 3 c=y"),
        (
            "a: &a {k: a, l: a}\nb: &b {l: b, m: b}\nc:\n  <<: [*a, *b]\n  k: c",
            "1 a.k=a, 1 a.l=a, 2 b.l=b, 2 b.m=b, 4 c.l=a, 4 c.m=b, 5 c.k=c",
        ),
        ("a: !reset [x]\nb: !override [y]", "2 b=y"),
        (
            "a: [x]\nb: [x]\nc: [&x x]\n---\na: !reset\nb: !override [y]\nc: [*x]",
            "3 c=x, 6 b=y, 7 c=x",
        ),
    ] {
        assert_eq!(shown(&Yaml::read(text).unwrap()), expected, "{text}");
    }
}

#[test]
fn a_later_document_wins_or_stands_by_itself() {
    let text = "name: a\n---\nname: b\n";
    assert_eq!(Yaml::read(text).unwrap().value(&["name"]), Some("b"));
    let each = Yaml::read_each(text).unwrap();
    assert_eq!(Vec::from_iter(each.iter().map(shown)), ["1 name=a", "3 name=b"]);
}

#[test]
fn an_error_leaves_a_part_unknown_and_the_rest_readable() {
    for (text, expected) in [
        ("s:\n  a:\n    k: @\n    l: x\n  b:\n    k: y\nn: z", "4 s.a.l=x, 6 s.b.k=y, 7 n=z"),
        ("s:\n  a: \"open\n  b: x\nn: z", "3 s.b=x, 4 n=z"),
        ("@\nn: z", "2 n=z"),
        ("a: *none\nn: z", "2 n=z"),
        ("a: {{ template }}\nn: z", "2 n=z"),
        ("n: y\nn: z", "1 n=y, 2 n=z"),
        ("a: &a [*a]\nn: z", "2 n=z"),
        ("n: z # \u{2028}a: b", "1 n=z"),
        (&format!("a: {}\nn: z", "[".repeat(100_000)), "2 n=z"),
    ] {
        assert_eq!(shown(&Yaml::read(text).unwrap_err().known_part()), expected, "{text:.80}");
    }
}

#[test]
fn many_spellings_that_only_compose_reads_hide_no_later_key() {
    for value in ["\"x\"# comment", "[tar, -czf, -, /data]"] {
        let services = String::from_iter((0..500).map(|n| format!("  s{n}:\n    k: {value}\n")));
        let read = Yaml::read(&format!("services:\n{services}name: shop"));
        let yaml = read.unwrap_err().known_part();
        assert_eq!((yaml.keys(&["services"]).len(), yaml.value(&["name"])), (500, Some("shop")));
    }
}

#[test]
fn a_stack_with_an_unknown_part_is_left_to_compose() {
    for (text, expected) in [
        ("services:\n  web: {command: [@], image: w}", true),
        ("services:\n\tweb:\n\t\timage: w", true),
        ("services:\n  web: {command: [@]}", false),
        ("spec: {a: @, image: w}", false),
        ("x: &x {user: a}\nservices:\n  web: {<<: *x}", false),
    ] {
        assert_eq!(seems_stack(text), expected, "{text}");
    }
}

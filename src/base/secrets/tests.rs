//! Tables of what is hidden and what is not.

use super::{Secrets, hide_credentials};

fn of(values: &[&str]) -> Secrets {
    let mut secrets = Secrets::default();
    values.iter().for_each(|value| secrets.add(value));
    secrets
}

#[test]
fn a_value_is_found_in_whatever_form_it_is_quoted() {
    let tricky = "-----BEGIN\nMIIE\"v\\Q/b+ü=\ttail-7";
    for (text, hidden) in [
        ("the value hunter2 x=hunter2;", "the value *** x=***;"),
        // `%q` and `%+q` of Go, and `quote` of its durations.
        (r#"invalid "-----BEGIN\nMIIE\"v\\Q/b+ü=\ttail-7""#, r#"invalid "***""#),
        (r#"invalid "-----BEGIN\nMIIE\"v\\Q/b+\u00fc=\ttail-7""#, r#"invalid "***""#),
        (r#"duration "-----BEGIN\x0aMIIE\"v\\Q/b+\xc3\xbc=\x09tail-7""#, r#"duration "***""#),
        // JSON in JSON, where `/` may be escaped, too.
        (
            r#"{"a":"{\"b\":\"-----BEGIN\\nMIIE\\\"v\\\\Q\\/b+ü=\\ttail-7\"}"}"#,
            r#"{"a":"{\"b\":\"***\"}"}"#,
        ),
        ("?q=-----BEGIN%0AMIIE%22v%5CQ%2Fb%2B%c3%bc%3D%09tail-7&x", "?q=***&x"),
        // Line by line, as far as a line says something.
        ("near MIIE\"v\\Q/b+ü=\ttail-7, line 2", "near ***, line 2"),
        // `u:hunter2`, in headers of both alphabets.
        ("Basic dTpodW50ZXIy, or token/dTpodW50ZXIy==.", "Basic ***, or ***."),
        ("two+words or two%20words+", "*** or ***+"),
    ] {
        assert_eq!(of(&[tricky, "hunter2", "two words"]).hide(text), hidden, "{text}");
    }
}

#[test]
fn a_value_is_found_when_it_is_escaped_for_html() {
    for escaped in [
        "p@ss w0rd&amp;&lt;x&gt;&quot;&apos;ü",
        "p&#64;ss w0rd&#38;&#x3c;x&#X3E;&#34;&#039;&uuml;",
        "p@ss w0rd&amp;amp;&amp;lt;x&amp;gt;&amp;quot;&amp;#39;ü",
        r"p@ss w0rd\u0026amp;\u0026lt;x\u0026gt;\u0026quot;\u0026#39;ü",
    ] {
        let hidden = of(&["p@ss w0rd&<x>\"'ü"]).hide(&format!("a&amp;b &x; {escaped} &"));
        assert_eq!(hidden, "a&amp;b &x; *** &", "{escaped}");
    }
}

#[test]
fn a_credential_of_any_stack_is_hidden_whole_and_only_in_output() {
    let mut secrets = Secrets::default();
    for (name, value) in [
        ("STRIPE", "sk_live_4e1f-9a7b"),
        ("URL", "postgres://shop:a<b>c@db/shop_prod"),
        ("DB_NAME", "shop_prod"),
        ("PIN", "200"),
    ] {
        secrets.add_credentials_in(name, value);
    }
    let output = "GET /pay/sk_live_4e1f-9a7b/a&lt;b&gt;c 200 shop shop_prod 9a7b";
    assert_eq!(secrets.hide_in_output(output), "GET /pay/***/*** 200 shop shop_prod 9a7b");
    assert_eq!(secrets.hide(output), output);
}

#[test]
fn a_value_counts_as_compose_reads_it() {
    for (written, text) in [
        (r"back\\slash-1", r"invalid back\slash-1"),
        (r"pa\$\$word-1", "invalid pa$$word-1"),
        ("pa$$word-1", "invalid pa$word-1"),
        (r"first-1\nsecond-2", "invalid first-1\nsecond-2"),
        (r"first-1\nsecond-2", "invalid second-2"),
        ("  blank-1 ", "invalid blank-1"),
    ] {
        assert_eq!(of(&[written]).hide(text), "invalid ***", "{written}");
    }
}

#[test]
fn a_piece_of_a_value_is_hidden_and_an_ordinary_word_is_not() {
    let mut secrets =
        of(&["postgres://shop:s3cr3t@db.lan/shop", "hunter2:1$more2come", "node7x-web"]);
    secrets.spare("node7x");
    for (text, hidden) in [
        ("invalid port: hunter2", "invalid port: ***"),
        ("the \"more2come\" variable is not set.", "the \"***\" variable is not set."),
        ("hunter2.", "***."),
        ("password s3cr3t of shop at db.lan", "password *** of shop at db.lan"),
        ("postgres and shop are up", "postgres and shop are up"),
        // A name that stands in git.
        ("node7x is up", "node7x is up"),
    ] {
        assert_eq!(secrets.hide(text), hidden, "{text}");
    }
    let complaint = "services.shop.ports: invalid port correct of correct-horse";
    let hidden =
        of(&["correct-horse-shop"]).hide_all_pieces(complaint, "services: {shop: {ports: }}");
    assert_eq!(hidden, "services.shop.ports: invalid port *** of ***");
}

#[test]
fn short_values_are_hidden_where_they_stand_alone() {
    let secrets = of(&["123", "root", "true", "0", "x", "{", "a-1"]);
    for (text, hidden) in [
        ("PIN=123 and 1234 or 0123", "PIN=*** and 1234 or 0123"),
        ("root in /root of rootless", "*** in /*** of rootless"),
        (r"\n123", r"\n***"),
        ("true, 0 of x {", "true, 0 of x {"),
        ("a-1 and a-12", "*** and a-12"),
    ] {
        assert_eq!(secrets.hide(text), hidden, "{text}");
    }
}

#[test]
fn overlapping_secrets_are_hidden_whole() {
    let secrets = of(&["one-and-two-2", "two-2-and-three", "secret", "secret-and-more"]);
    assert_eq!(secrets.hide("a one-and-two-2-and-three b"), "a *** b");
    assert_eq!(secrets.hide("a secret-and-more"), "a ***");
    assert_eq!(secrets.hide(""), "");
}

#[test]
fn a_name_from_git_is_shown_even_if_it_equals_a_password() {
    let mut secrets = of(&["wordpress", "hunter2"]);
    secrets.spare("wordpress");
    assert_eq!(secrets.hide("wordpress: hunter2"), "wordpress: ***");
}

#[test]
fn credentials_in_addresses_are_hidden() {
    for (text, hidden) in [
        (
            "fatal: 'https://me:pw@git.example/x.git/' gone",
            "fatal: 'https://***@git.example/x.git/' gone",
        ),
        ("https://tok@h", "https://***@h"),
        (r#"{"a":"http://h:80","b":"me@x.org"}"#, r#"{"a":"http://h:80","b":"me@x.org"}"#),
        ("'https://me:it's\"pw@h'", "'https://***@h'"),
        ("ssh://git@h:22/x and http://a@b@c/d", "ssh://git@h:22/x and http://***@c/d"),
        ("ssh://ann@h/x, ssh://ann:pw@h/x", "ssh://ann@h/x, ssh://***@h/x"),
        ("git@h:x.git", "git@h:x.git"),
        ("https://h/a@b", "https://h/a@b"),
        ("http://h/x?page=2&token=a1b2&sig=a1b2#t0k3n", "http://h/x?page=2&token=***&sig=***#***"),
        ("http://h/x?…", "http://h/x?…"),
        ("no url at all", "no url at all"),
        ("", ""),
    ] {
        assert_eq!(hide_credentials(text), hidden);
        assert_eq!(hide_credentials(hidden), hidden, "once more");
    }
    let mut secrets = Secrets::default();
    secrets.add_address("http://u:pass-1@127.0.0.1:80/health/v1/7f3a9c01?key=abc#x");
    let said = secrets.hide("pass-1 at /health/v1/7f3a9c01 with abc");
    assert_eq!(said, "*** at /health/v1/*** with ***");
}

#[test]
fn in_output_what_follows_the_name_of_a_secret_is_hidden() {
    for (output, hidden) in [
        ("admin password: Xy12-ab\nready", "admin password: ***\nready"),
        ("GENERATED ROOT PASSWORD: correct horse battery", "GENERATED ROOT PASSWORD: ***"),
        ("  api_key: sesame\r\n  user: ada", "  api_key: ***\r\n  user: ada"),
        ("user: ada, password: sesame, host: db", "user: ada, password: ***, host: db"),
        ("db.password = open sesame", "db.password = ***"),
        ("DB_PASSWORD=open sesame", "DB_PASSWORD=***"),
        ("+ export TOKEN=YWJj==", "+ export TOKEN=***"),
        ("host=db password=s3,s;x port=5432", "host=db password=*** port=5432"),
        ("login with token=abc has failed", "login with token=*** has failed"),
        ("Server=db;Pwd=sesame;Database=shop", "Server=db;Pwd=***;Database=shop"),
        ("config {User:ada Password:1234 Port:80}", "config {User:ada Password:*** Port:80}"),
        (r#"{"password":"a \"b\" c","user":"ada"}"#, r#"{"password":"***","user":"ada"}"#),
        (r#"{"pin": 1234, "apiKey" : "k\\"}"#, r#"{"pin": ***, "apiKey" : "***"}"#),
        (r#""{\"secret\":\"a\\\"b\",\"n\":2}""#, r#""{\"secret\":\"***\",\"n\":2}""#),
        (r#"{"tokens":["a",["b"]],"n":2}"#, r#"{"tokens":[***],"n":2}"#),
        ("{'password': b'it''s', :token => 'x y'}", "{'password': b'***', :token => '***'}"),
        ("[password] => sesame", "[password] => ***"),
        ("password=\"cut off\nnext", "password=\"***\nnext"),
        ("password: [x]-y7", "password: [***"),
        ("<password>sesame</password>", "<password>***</password>"),
        ("app --password sesame --token='a b' -v", "app --password *** --token='***' -v"),
        (r#"["--requirepass", "sesame", "-v"]"#, r#"["--requirepass", "***", "-v"]"#),
        ("+ mysql -u root -psesame shop", "+ mysql -u root -p*** shop"),
        ("/usr/bin/mariadb-dump -p'a b; c' -P3306", "/usr/bin/mariadb-dump -p'***' -P3306"),
        ("mysql -e 'select 1; ' \\\n -psesame", "mysql -e 'select 1; ' \\\n -p***"),
        (r#"["mysqldump","-pa b","shop"]"#, r#"["mysqldump","-p***","shop"]"#),
        ("redis-cli -h db -p 6379 -a sesame ping", "redis-cli -h db -p 6379 -a *** ping"),
        ("['valkey-cli', '-a', 'a b', 'ping']", "['valkey-cli', '-a', '***', 'ping']"),
        ("mysql -pone && redis-cli -a two", "mysql -p*** && redis-cli -a ***"),
        ("Authorization: Basic dTpw", "Authorization: ***"),
        ("sent Bearer eyJhbGc1OiJI.e30 twice", "sent Bearer *** twice"),
        ("Initial password for admin is sesame", "Initial password for admin is ***"),
        ("requirepass sesame", "requirepass ***"),
        ("| Password | sesame |", "| Password | *** |"),
        ("**Password**: sesame", "**Password**: ***"),
        ("token: correct horse battery", "token: ***"),
        ("[init] DB_PASS=open sesame", "[init] DB_PASS=***"),
        ("PIN:1234", "PIN:***"),
        ("The password is sesame", "The password is ***"),
        ("using token a1b2c3d4 for ada", "using token *** for ada"),
        ("ALTER ROLE ada PASSWORD 'a b';", "ALTER ROLE ada PASSWORD '***';"),
        ("A password is made for root@db: sesame", "A password is made for root@db: ***"),
        (
            "Use this password to go on:\n\nsesame\n\nbye",
            "Use this password to go on:\n\n***\n\nbye",
        ),
        ("secret: |\n  one\n  two\nuser: ada", "secret: |\n  ***\nuser: ada"),
        ("dial postgres://ada:sesame@db/shop", "dial postgres://***@db/shop"),
        ("dial redis://:a/b@db", "dial redis://***@db"),
        ("dial ada:sesame@tcp(db:3306)/shop", "dial ***@tcp(db:3306)/shop"),
        (
            "-----BEGIN PRIVATE KEY-----\nMIIE\n-----END PRIVATE KEY-----",
            "-----BEGIN PRIVATE KEY-----***-----END PRIVATE KEY-----",
        ),
    ] {
        assert_eq!(of(&[]).hide_in_output(output), hidden);
        assert_eq!(of(&[]).hide_in_output(hidden), hidden, "once more");
    }
    assert_eq!(of(&["password"]).hide_in_output("password: sesame"), "***: ***");
}

#[test]
fn in_output_a_sentence_about_a_secret_stays_readable() {
    for output in [
        "FATAL:  password authentication failed for user \"app_user1\"",
        "password authentication failed for user: ada",
        "Access denied for user 'ada'@'10.0.0.2' (using password: YES)",
        "Error: POSTGRES_PASSWORD is not set",
        "the password is required",
        "Password authentication is disabled",
        "fe_sendauth: no password supplied",
        "sh: DB_PASSWORD: parameter not set",
        "open /run/secrets/db_password: permission denied",
        "cannot read key: no such file or directory",
        "read password: open /run/secrets/db: no such file",
        "invalid token: the signature has expired",
        "InvalidTokenError: Signature expired",
        "secret \"db\" not found",
        "PASSWORD_FILE=/run/secrets/db AUTH_ENABLED=true TOKEN_TTL=30s",
        "PASSWORD= USER=ada",
        "PASSWORD=\nUSER=ada",
        "auth:\n  user: ada",
        "dial tcp auth:8080: refused at token.go:12 in Auth::Login",
        "docker login --password-stdin --username ada",
        "GET http://db:8080/users/ada@example.org",
        "mysql -u root -p shop --port=3306 -P3306 && mkdir -pv /dump",
        "redis-cli -p 6379 ping; ls -a /data\nmysql\ncp -pr a b",
        "ünï password wörter ✓",
    ] {
        assert_eq!(of(&[]).hide_in_output(output), output);
    }
}

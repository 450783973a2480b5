//! A commit that locks a site is kept, behind a real Traefik, Caddy and nginx that are set up by file.

use serde_json::{Value, json};

use super::host::{Host, plain_app, report, with};
use crate::support::{Program, certificates, needs};

#[derive(Clone, Copy, Debug)]
pub enum Front {
    Traefik,
    Caddy,
    Nginx,
}

/// What the proxy does with `shop.test` on one port.
#[derive(Clone, Copy)]
enum Route {
    Nothing,
    /// It passes requests on to this port of the app.
    To(u16),
    Redirect(&'static str),
}

#[derive(Clone, Copy, PartialEq)]
enum Certificate {
    Unasked,
    Optional,
    Required,
}

#[derive(Clone, Copy)]
struct Setup {
    http: Route,
    https: Route,
    certificate: Certificate,
}

const USUAL: Setup = Setup {
    http: Route::Redirect("https://shop.test/"),
    https: Route::To(8080),
    certificate: Certificate::Unasked,
};

impl Front {
    /// A host on which `shop.test` answers by https, and port 80 redirects.
    pub fn open(self) -> Option<Host> {
        needs::programs(&["caddy", "openssl"]).then_some(())?;
        needs::has("Traefik: make setup", Program::traefik().is_some()).then_some(())?;
        let host = Host::open(&["proxy", "shop"])?;
        let keys = host.sandbox.root().join("keys");
        std::fs::create_dir(&keys).expect("a folder");
        certificates(&keys, "127.0.0.1");
        if matches!(self, Front::Caddy) {
            host.sandbox.publish_program(Program::Caddy, &["front:1"]);
        }
        host.keeps("shop", &plain_app(200), &json!({ "sites": ["shop.test"] }));
        self.push(&host, USUAL, "2m");
        host.sync(0);
        host.serves("shop", 200);
        Some(host)
    }

    fn push(self, host: &Host, setup: Setup, timeout: &str) {
        let (file, text, mut proxy) = match self {
            Front::Traefik => {
                let options = [
                    "--providers.file.filename=/etc/routes.yaml",
                    "--entrypoints.http.http.redirections.entrypoint.to",
                ];
                ("/etc/routes.yaml", for_traefik(setup), host.traefik(&options))
            }
            Front::Caddy => {
                let command =
                    ["caddy", "run", "--config", "/etc/Caddyfile", "--adapter", "caddyfile"];
                ("/etc/Caddyfile", for_caddy(setup), host.proxy("IMAGES/front:1", &command))
            }
            Front::Nginx => {
                let proxy = host.proxy("IMAGES/web:1", &["nginx", "-e", "stderr"]);
                ("/etc/nginx/conf.d/a.conf", for_nginx(setup), proxy)
            }
        };
        host.write_file("proxy/routes", &text);
        let mut volumes = proxy["volumes"].as_array().cloned().unwrap_or_default();
        volumes.push(json!(format!("./routes:{file}:ro")));
        volumes.push(json!(format!("{}/keys:/keys:ro", host.sandbox.root().display())));
        proxy = with(&proxy, "/volumes", volumes);
        host.write("proxy", &proxy, &json!({ "verify": { "timeout": timeout } }));
        host.push();
    }

    #[track_caller]
    fn keeps(self, host: &Host, setup: Setup) {
        self.push(host, setup, "2m");
        report(&host.sync(0), "proxy", "changed");
    }

    #[track_caller]
    fn undoes(self, host: &Host, setup: Setup) -> String {
        self.push(host, setup, "15s");
        host.is_undone("proxy")
    }
}

fn for_traefik(Setup { http, https, certificate }: Setup) -> String {
    let mut all = json!({});
    for (name, route) in [("http", http), ("https", https)] {
        let (port, middlewares) = match route {
            Route::Nothing => continue,
            Route::To(port) => (port, Value::Null),
            Route::Redirect(to) => {
                let redirect = json!({ "regex": "^.*$", "replacement": to });
                all["http"]["middlewares"][name]["redirectRegex"] = redirect;
                (8080, json!([name]))
            }
        };
        all["http"]["routers"][name] =
            json!({ "rule": "Host(`shop.test`)", "entryPoints": [name], "service": name });
        if !middlewares.is_null() {
            all["http"]["routers"][name]["middlewares"] = middlewares;
        }
        all["http"]["services"][name]["loadBalancer"]["servers"] =
            json!([{ "url": format!("http://shop:{port}") }]);
    }
    let kind = match certificate {
        Certificate::Unasked => return all.to_string(),
        Certificate::Optional => "VerifyClientCertIfGiven",
        Certificate::Required => "RequireAndVerifyClientCert",
    };
    all["tls"]["options"]["default"]["clientAuth"] =
        json!({ "caFiles": ["/keys/ca.crt"], "clientAuthType": kind });
    all.to_string()
}

fn for_caddy(Setup { http, https, certificate }: Setup) -> String {
    let body = |route| match route {
        Route::Nothing => "respond 404".to_owned(),
        Route::To(port) => format!("reverse_proxy shop:{port}"),
        Route::Redirect(to) => format!("redir {to}"),
    };
    let demand =
        |mode| format!("client_auth {{\nmode {mode}\ntrusted_ca_cert_file /keys/ca.crt\n}}");
    let client_auth = match certificate {
        Certificate::Unasked => String::new(),
        Certificate::Optional => demand("verify_if_given"),
        Certificate::Required => demand("require_and_verify"),
    };
    format!(
        "{{\nskip_install_trust\n}}\nhttp://shop.test {{\n{}\n}}\n\
         https://shop.test {{\ntls internal {{\n{client_auth}\n}}\n{}\n}}\n",
        body(http),
        body(https)
    )
}

fn for_nginx(Setup { http, https, certificate }: Setup) -> String {
    let body = |route| match route {
        Route::Nothing => "return 404;".to_owned(),
        Route::To(port) => format!("set $app shop; proxy_pass http://$app:{port};"),
        Route::Redirect(to) => format!("return 302 {to};"),
    };
    let verify = match certificate {
        Certificate::Unasked => "off",
        Certificate::Optional => "optional",
        Certificate::Required => "on",
    };
    format!(
        "resolver 127.0.0.11 valid=1s ipv6=off;
         server {{ listen 80; location / {{ {} }} }}
         server {{ listen 443 ssl; ssl_certificate /keys/cert.pem; ssl_certificate_key /keys/key.pem;
            ssl_client_certificate /keys/ca.crt; ssl_verify_client {verify}; location / {{ {} }} }}",
        body(http),
        body(https)
    )
}

fn a_certificate_may_be_demanded(front: Front) {
    let Some(host) = front.open() else { return };
    let optional = Setup { certificate: Certificate::Optional, ..USUAL };
    let message = front.undoes(&host, Setup { https: Route::To(81), ..optional });
    assert!(message.contains("(status 502)"), "{message}");

    front.keeps(&host, Setup { certificate: Certificate::Required, ..USUAL });
    host.has_told("(before: status 200; now: a demand for a client certificate)");
    assert_ne!(host.status_of("https://shop.test/"), 200);
    host.sandbox.renew(["doctor"]).shows(&["may be unchecked", "renew has no client certificate"]);
    host.keeps("shop", &plain_app(201), &json!({ "sites": ["shop.test"] }));
    let message = front.undoes(&host, Setup { https: Route::Nothing, ..optional });
    assert!(message.contains("before the change (a demand for a client certificate)"), "{message}");
}

fn a_redirect_on_port_80_is_judged_by_its_end(front: Front) {
    let Some(host) = front.open() else { return };
    let (to_home, to_login) = ("https://home.test/", Route::Redirect("https://auth.test/login"));
    front.undoes(&host, Setup { http: Route::Redirect(to_home), https: Route::Nothing, ..USUAL });

    // TLS ends at a tunnel.
    let plain = Setup { http: Route::To(8080), https: Route::Nothing, ..USUAL };
    front.keeps(&host, plain);
    let message = front.undoes(&host, Setup { http: USUAL.http, ..plain });
    assert!(message.contains("shop.test"), "{message}");
    front.keeps(&host, Setup { http: Route::Redirect("https://shop.test/login"), ..plain });
    host.has_told("(before: status 200; now: status 302, a redirect to https)");
    front.keeps(&host, Setup { http: to_login, ..plain });
    host.sandbox.renew(["doctor"]).shows(&["a redirect to another name", "may be unchecked"]);
}

#[test]
fn traefik_may_demand_a_certificate() {
    a_certificate_may_be_demanded(Front::Traefik);
}

#[test]
fn caddy_may_demand_a_certificate() {
    a_certificate_may_be_demanded(Front::Caddy);
}

#[test]
fn nginx_may_demand_a_certificate() {
    a_certificate_may_be_demanded(Front::Nginx);
}

#[test]
fn traefik_may_redirect_to_a_login() {
    a_redirect_on_port_80_is_judged_by_its_end(Front::Traefik);
}

#[test]
fn caddy_may_redirect_to_a_login() {
    a_redirect_on_port_80_is_judged_by_its_end(Front::Caddy);
}

#[test]
fn nginx_may_redirect_to_a_login() {
    a_redirect_on_port_80_is_judged_by_its_end(Front::Nginx);
}

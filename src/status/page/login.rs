//! The pages that a stranger may get. They tell nothing of the host.

use super::document::still;
use super::markup::{anchor, as_text, with_code};

/// Which try of a login this is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginTry {
    First,
    AfterWrongOne,
}

/// The form, which leads on to the path `next`. Its fields are named as password managers expect.
pub fn login(next: &str, attempt: LoginTry) -> String {
    let wrong = match attempt {
        LoginTry::First => "",
        LoginTry::AfterWrongOne => {
            "<article class=\"bad\" role=\"alert\">The name or the password is wrong.</article>"
        }
    };
    let form = format!(
        r#"<form id="login" class="busy" method="post" action="/login"><h1>Log in to renew</h1>{wrong}
<label>Name <input name="name" autocomplete="username" autocapitalize="none" spellcheck="false" required autofocus></label>
<label>Password <input name="password" type="password" autocomplete="current-password" required></label>
<input type="hidden" name="next" value="{}"><button>Log in</button>
<small>The owner of this host makes a password with <code>renew access grant NAME</code>.</small></form>"#,
        as_text(next)
    );
    still("Log in to renew", &form)
}

/// The answer to a form that was sent from another address than the `origin` of the pages.
pub fn foreign(origin: &str) -> String {
    let link = anchor(origin, &as_text(origin));
    card(&format!(
        "Nothing was done: renew takes a login or an order only from {link}, its <code>web.url</code>."
    ))
}

/// A page with one sentence.
pub fn of_message(message: &str) -> String {
    card(&with_code(message))
}

fn card(html: &str) -> String {
    still(
        "renew",
        &format!(
            "<nav><a href=\"/\">All services</a></nav><article id=\"message\" class=\"bad\">{html}</article>"
        ),
    )
}

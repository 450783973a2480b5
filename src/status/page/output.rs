//! The last output of the containers of a service. It has an address of its own, so that an engine which
//! hangs delays nothing else.

use super::document::still;
use super::markup::{as_text, escape};
use renew_base::sys::sha256::sha256;
use renew_core::config::PublicUrl;
use renew_core::state::history::ContainerEvidence;

/// The place that the script fills.
pub(super) fn place(service: &str) -> String {
    let source = PublicUrl::path_of(Some(service)) + "/output";
    format!(
        "<section id=\"output\"><h2>Output <small><a href=\"{source}\">on a page of its own</a></small></h2>\
         <article id=\"output-problem\" class=\"wait\" role=\"status\" hidden></article>\
         <div id=\"containers\" data-source=\"{source}\"></div></section>\n"
    )
}

/// Returns a hash of the output, and its page. The secrets of `all` are hidden already.
pub fn of_output(service: &str, all: &[ContainerEvidence]) -> (String, String) {
    let mut html = String::new();
    for ContainerEvidence { container, image, output, silent, .. } in all {
        let (name, image) = (escape(container), escape(image.as_deref().unwrap_or_default()));
        let text =
            as_text(&silent.as_ref().map_or_else(|| output.join("\n"), |why| format!("({why})")));
        html += &format!(
            "<article class=\"idle\" id=\"of-{:.12}\"><h3>{name} <small>{image}</small></h3>\
             <pre tabindex=\"0\" aria-label=\"Output of {name}\">{text}</pre></article>",
            sha256(&format!("{name} {image}"))
        );
    }
    if all.is_empty() {
        html += "<article class=\"idle\" id=\"none\">It has no container.</article>";
    }
    let (version, back) = (format!("{:.16}", sha256(&html)), PublicUrl::path_of(Some(service)));
    let main = format!(
        "<nav><a href=\"{back}\">Back to {service}</a></nav><h1>Output of {service}</h1>\
         <div id=\"containers\" data-version=\"{version}\">{html}</div>"
    );
    (version, still(&format!("Output of {service}"), &main))
}

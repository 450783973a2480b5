//! Removal of volatile parts from the error messages of git, compose and the engine, so that a
//! repeated failure has the same message each time.

/// A volatile part: the text before it, the class of its characters, and the text after it.
type Volatile = (&'static str, fn(char) -> bool, &'static str);

const VOLATILE: &[Volatile] = &[
    // Temporary files and directories of moby, containerd and git.
    ("GetImageBlob", is_digit, ""),
    ("containerd-mount", is_digit, ""),
    ("/snapshots/", is_digit, "/"),
    ("tmp_pack_", is_alphanumeric, ""),
    ("tmp_idx_", is_alphanumeric, ""),
    ("tmp_obj_", is_alphanumeric, ""),
    ("tmp_objdir-incoming-", is_alphanumeric, ""),
    ("objects/incoming-", is_alphanumeric, ""),
    // Process ids of runc.
    ("/proc/", is_digit, "/"),
    ("nsexec[", is_digit, "]"),
    ("nsexec-1[", is_digit, "]"),
    // Timings and byte counts of curl.
    (" after ", is_digit, " ms"),
    (" after ", is_digit, " milliseconds"),
    (" with ", is_digit, " bytes remaining"),
    (" with ", is_digit, " out of "),
    (" out of ", is_digit, " bytes received"),
    ("error: ", is_digit, " bytes of body"),
    // Retry delays and request ids of registries.
    ("retry-after: ", is_word_char, ""),
    ("RequestID: ", is_word_char, ""),
    ("request id: ", is_word_char, ""),
    // The id of a network endpoint, which is new for each start.
    (" (", is_hex_digit, "): Bind for "),
    (" (", is_hex_digit, "): failed to bind "),
    (" (", is_hex_digit, "): Error starting userland proxy"),
];

fn is_digit(c: char) -> bool {
    c.is_ascii_digit()
}

fn is_alphanumeric(c: char) -> bool {
    c.is_ascii_alphanumeric()
}

fn is_word_char(c: char) -> bool {
    !c.is_whitespace() && !",;)\"".contains(c)
}

fn is_hex_digit(c: char) -> bool {
    c.is_ascii_hexdigit()
}

/// Replaces volatile parts by `…`, and removes the local end of a connection (`10.0.0.2:42353->`),
/// whose port changes.
pub fn normalize(message: String) -> String {
    let mut result = without_local_ends(message);
    for (before, class, after) in VOLATILE {
        if result.contains(before) {
            result = cut(&result, before, *class, after);
        }
    }
    result
}

fn cut(text: &str, before: &str, class: fn(char) -> bool, after: &str) -> String {
    let (mut result, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((front, behind)) = rest.split_once(before) {
        result.push_str(front);
        result.push_str(before);
        let end = behind.trim_start_matches(class);
        let found = end.len() < behind.len() && end.starts_with(after);
        if found {
            result.push('…');
        }
        rest = if found { end } else { behind };
    }
    result + rest
}

fn without_local_ends(message: String) -> String {
    if !message.contains("->") {
        return message;
    }
    message.split(' ').map(without_local_end).collect::<Vec<_>>().join(" ")
}

fn without_local_end(word: &str) -> &str {
    match word.split_once("->") {
        Some((local, peer))
            if is_socket_address(local) && is_socket_address(peer.trim_end_matches(':')) =>
        {
            peer
        }
        _ => word,
    }
}

fn is_socket_address(word: &str) -> bool {
    word.parse::<std::net::SocketAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::normalize;

    #[test]
    fn volatile_parts_are_removed_from_a_message() {
        let id = |digit: &str| digit.repeat(64);
        for (one, other) in [
            (
                "lookup r: read udp 127.0.0.1:42353->127.0.0.53:53: i/o timeout",
                "lookup r: read udp 127.0.0.1:50112->127.0.0.53:53: i/o timeout",
            ),
            ("read tcp [::1]:4->[::1]:443: reset", "read tcp [::1]:5->[::1]:443: reset"),
            ("write /x/GetImageBlob17: no space", "write /x/GetImageBlob2: no space"),
            ("/objects/pack/tmp_pack_aB3dE9: full", "/objects/pack/tmp_pack_zzzzz1: full"),
            (
                "Failed to connect to github.com port 443 after 21 ms: Couldn't connect",
                "Failed to connect to github.com port 443 after 132 ms: Couldn't connect",
            ),
            (
                "timed out after 3001 milliseconds with 0 out of 0 bytes received",
                "timed out after 3000 milliseconds with 7 out of 99 bytes received",
            ),
            (
                "toomanyrequests: retry-after: 843.119µs, allowed: 44000/minute",
                "toomanyrequests: retry-after: 1.2ms, allowed: 44000/minute",
            ),
            (
                "StatusCode: 400, RequestID: 5e-1, Expired",
                "StatusCode: 400, RequestID: 9f-2, Expired",
            ),
            (
                &format!("on endpoint web ({}): Bind for 0.0.0.0:80 failed", id("a")),
                &format!("on endpoint web ({}): Bind for 0.0.0.0:80 failed", id("b")),
            ),
            ("runc: write /proc/811/attr: denied", "runc: write /proc/97/attr: denied"),
        ] {
            let told = normalize(one.to_owned());
            assert_eq!(told, normalize(other.to_owned()));
            assert_eq!(told, normalize(told.clone()), "said again");
        }
    }

    #[test]
    fn meaningful_numbers_and_paths_are_kept() {
        for message in [
            "web exited with code 3",
            "0.0.0.0:80->80/tcp is taken",
            "a->b",
            "dial tcp 10.0.0.1:443: connect: connection refused",
            "not there after 30 s, with 2 of 3 containers",
            "port 80 is taken: the process nginx (pid 811) has it",
            "/proc/cpuinfo and /snapshots/daily",
            "retry-after: ",
        ] {
            assert_eq!(normalize(message.to_owned()), message);
        }
    }
}

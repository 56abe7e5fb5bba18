//! Names the requests of ZooKeeper's protocol.

const INTEGER_BYTES: usize = 4;
/// A UUID is shortened to this many characters, so that the end of a path remains visible.
const NAME_CHARS_MAX: usize = 12;

/// Describes the first operation in `bytes`. Handshakes, pings and the restoring of watches have none.
pub(super) fn describe(mut bytes: &[u8]) -> Option<String> {
    loop {
        let length = usize::try_from(integer(&mut bytes)?).ok()?;
        let (mut request, rest) = bytes.split_at(length.min(bytes.len()));
        bytes = rest;
        // Only the requests of an application have positive transaction ids.
        if integer(&mut request)? <= 0 {
            continue;
        }
        let (name, has_path) = operation(integer(&mut request)?);
        let path = string(request).filter(|_| has_path);
        return Some(path.map_or(name.to_string(), |path| {
            format!("{name} {}", shorten(&path))
        }));
    }
}

/// Returns the name of an operation, and whether its request begins with a path.
fn operation(code: i32) -> (&'static str, bool) {
    match code {
        1 | 15 | 21 => ("create", true),
        2 => ("delete", true),
        3 => ("exists", true),
        4 => ("getData", true),
        5 => ("setData", true),
        8 | 12 => ("getChildren", true),
        9 => ("sync", true),
        13 => ("check", true),
        14 | 22 => ("multi", false),
        17 | 18 => ("removeWatches", true),
        19 => ("createContainer", true),
        103 => ("getEphemerals", true),
        106 => ("addWatch", true),
        -11 => ("closeSession", false),
        _ => ("another operation", false),
    }
}

fn integer(bytes: &mut &[u8]) -> Option<i32> {
    let (first, rest) = bytes.split_first_chunk::<INTEGER_BYTES>()?;
    *bytes = rest;
    Some(i32::from_be_bytes(*first))
}

fn string(mut bytes: &[u8]) -> Option<String> {
    let length = usize::try_from(integer(&mut bytes)?).ok()?;
    Some(String::from_utf8_lossy(bytes.get(..length)?).into_owned())
}

fn shorten(path: &str) -> String {
    let names = path.split('/').map(|name| {
        let excess = name.chars().count().saturating_sub(NAME_CHARS_MAX);
        let end: String = name.chars().skip(excess).collect();
        if excess > 0 { format!("…{end}") } else { end }
    });
    names.collect::<Vec<_>>().join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(id: i32, code: i32, path: &str) -> Vec<u8> {
        let integers = [12 + path.len() as i32, id, code, path.len() as i32];
        [
            integers.map(i32::to_be_bytes).as_flattened(),
            path.as_bytes(),
        ]
        .concat()
    }

    #[test]
    fn an_operation_is_named_even_behind_a_ping() {
        let ping = request(-2, 11, "");
        let delete = request(7, 2, "/locks/0123-lock-0000000001");
        assert_eq!(describe(&ping), None);
        assert_eq!(
            describe(&[ping, delete.clone()].concat()).unwrap(),
            "delete /locks/…k-0000000001"
        );
        assert_eq!(describe(&delete[..14]).unwrap(), "delete");
        assert_eq!(describe(&delete[..3]), None);
    }
}

//! Splits the requests of a Redis client into commands, even if they are pipelined.

use std::io;

use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt};

const COMMAND_BYTES_MAX: u64 = 16 * 1024 * 1024;
/// The commands that set up or monitor a connection, and touch no key.
const HOUSEKEEPING: [&str; 9] = [
    "AUTH", "CLIENT", "COMMAND", "CONFIG", "HELLO", "INFO", "PING", "SCRIPT", "SELECT",
];

/// The commands whose failure alone would leave a connection in a state that no real error does.
const NEVER_REJECTED: [&str; 6] = [
    "MULTI",
    "EXEC",
    "DISCARD",
    "UNWATCH",
    "UNSUBSCRIBE",
    "PUNSUBSCRIBE",
];
/// Like a command that is refused for lack of memory, an unknown one aborts its transaction.
const UNKNOWN_COMMAND: &[u8] = b"*1\r\n$27\r\nERROR-INJECTED-BY-FLASHLOCK\r\n";

/// Reads one array of bulk strings, or one inline command.
pub(super) async fn read_command(from: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut from = from.take(COMMAND_BYTES_MAX);
    let mut command = Vec::new();
    let arguments = read_header(&mut from, '*', &mut command).await?;
    for _ in 0..arguments.unwrap_or(0) {
        let length = read_header(&mut from, '$', &mut command).await?;
        let length = u64::from(length.ok_or(io::ErrorKind::InvalidData)?);
        (&mut from)
            .take(length + 2)
            .read_to_end(&mut command)
            .await?;
    }
    Ok(command)
}

/// Appends a line to `command`, and returns the number in it if it starts with `prefix`.
async fn read_header(
    from: &mut (impl AsyncBufRead + Unpin),
    prefix: char,
    command: &mut Vec<u8>,
) -> io::Result<Option<u32>> {
    let start = command.len();
    if from.read_until(b'\n', command).await? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    let line = String::from_utf8_lossy(&command[start..]);
    Ok(line
        .strip_prefix(prefix)
        .and_then(|number| number.trim().parse().ok()))
}

/// Returns the words of a command for display, or `None` if it is housekeeping.
pub(super) fn describe(command: &str) -> Option<String> {
    let words: Vec<&str> = if command.starts_with('*') {
        command.split("\r\n").skip(2).step_by(2).collect()
    } else {
        command.split_whitespace().collect()
    };
    let name = words.first()?.to_uppercase();
    (!HOUSEKEEPING.contains(&name.as_str())).then(|| words.join(" "))
}

/// Returns a command to send in place of `command`, which the server answers with an error.
pub(super) fn invalid_command(command: &str) -> Option<Vec<u8>> {
    let name = describe(command)?.split(' ').next()?.to_uppercase();
    (!NEVER_REJECTED.contains(&name.as_str())).then(|| UNKNOWN_COMMAND.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_pipeline_is_split_into_commands() {
        let commands = [
            "*2\r\n$3\r\nGET\r\n$4\r\na\n*1\r\n",
            "ping\r\n",
            "DEL a\r\n",
        ];
        let pipeline = commands.concat();
        let mut stream = pipeline.as_bytes();
        for command in commands {
            assert_eq!(read_command(&mut stream).await.unwrap(), command.as_bytes());
        }
        assert!(read_command(&mut stream).await.is_err());
        assert_eq!(
            commands.map(describe),
            [Some("GET a\n*1".into()), None, Some("DEL a".into())]
        );
    }
}

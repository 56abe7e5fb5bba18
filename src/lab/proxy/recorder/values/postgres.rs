//! The values in PostgreSQL's messages.

use bytes::Buf;

use super::{Column, NULL, UNKNOWN, printable, signed};
use crate::proxy::protocol::BIND;

const HEADER_BYTES: usize = 5;
const ROW_DESCRIPTION: u8 = b'T';
const DATA_ROW: u8 = b'D';
const COMMAND_COMPLETE: u8 = b'C';
/// The part of a column's description that follows its name.
const COLUMN_TYPE_BYTES: usize = 18;
/// A binary value has no type in its message. A larger one is likely a timestamp or a float.
const INTEGER_MAX: u64 = 1 << 40;

#[derive(Default)]
pub(super) struct Decoder {
    names: Vec<String>,
}

impl Decoder {
    pub(super) fn row(&mut self, message: &[u8]) -> Option<Vec<Column>> {
        let mut body = message.get(HEADER_BYTES..)?;
        match message[0] {
            DATA_ROW => {
                let mut names = std::mem::take(&mut self.names).into_iter();
                let column = |value| Column {
                    name: names.next().unwrap_or_default(),
                    value,
                };
                return Some(values(body)?.into_iter().map(column).collect());
            }
            ROW_DESCRIPTION => {
                self.names.clear();
                for _ in 0..body.try_get_u16().ok()? {
                    self.names.push(string(&mut body)?);
                    body.split_off(..COLUMN_TYPE_BYTES)?;
                }
            }
            COMMAND_COMPLETE => self.names.clear(),
            _ => {}
        }
        None
    }
}

pub(super) fn parameters(message: &[u8]) -> Option<Vec<String>> {
    let mut body = message.get(HEADER_BYTES..).filter(|_| message[0] == BIND)?;
    let _portal = string(&mut body)?;
    let _statement = string(&mut body)?;
    let formats = usize::from(body.try_get_u16().ok()?);
    values(body.get(2 * formats..)?)
}

fn string(body: &mut &[u8]) -> Option<String> {
    let length = body.iter().position(|byte| *byte == 0)?;
    printable(&body.split_off(..=length)?[..length])
}

fn values(mut body: &[u8]) -> Option<Vec<String>> {
    let mut values = Vec::new();
    for _ in 0..body.try_get_u16().ok()? {
        values.push(match usize::try_from(body.try_get_i32().ok()?) {
            Ok(length) => {
                let bytes = body.split_off(..length)?;
                printable(bytes)
                    .or_else(|| integer(bytes))
                    .unwrap_or_else(|| UNKNOWN.to_string())
            }
            Err(_negative) => NULL.to_string(),
        });
    }
    Some(values)
}

fn integer(mut bytes: &[u8]) -> Option<String> {
    let length = Some(bytes.len()).filter(|length| matches!(length, 1 | 2 | 4 | 8))?;
    let number = signed(bytes.get_uint(length), length);
    (number.unsigned_abs() < INTEGER_MAX).then(|| number.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_binary_and_null_parameters_are_decoded_and_a_truncated_message_is_not() {
        let bind =
            b"B\0\0\0\0\0s\0\0\x01\0\x01\0\x03\0\0\0\x03ann\0\0\0\x02\xff\xfe\xff\xff\xff\xff";
        assert_eq!(parameters(bind).unwrap(), ["ann", "-2", "NULL"]);
        assert!((0..bind.len()).all(|end| parameters(&bind[..end]).is_none()));
    }
}

//! The values in the packets of MariaDB and MySQL.

use std::collections::HashMap;

use super::{Column, NULL, UNKNOWN, printable, signed};
use crate::proxy::mysql::{
    CLOSE, END, EXECUTE, Expects, HEADER_BYTES, LAST_PREPARED, OK, length_encoded, little_endian,
    statement_id,
};

/// The flag `CLIENT_QUERY_ATTRIBUTES`, in the fourth byte of the client's handshake.
const ATTRIBUTES_FLAG: u8 = 0x08;
/// The statement's id, the flags and the iteration count.
const EXECUTE_PREFIX_BYTES: usize = 9;
/// The distance from the end of a column's names to its type.
const COLUMN_TYPE_OFFSET: usize = 7;
const NULL_IN_TEXT: u8 = 0xfb;
/// The first bits of a binary row's null bitmap are unused.
const ROW_BITMAP_OFFSET: usize = 2;

// The types of the binary protocol that have a fixed size.
const TINY: u8 = 1;
const SHORT: u8 = 2;
const LONG: u8 = 3;
const FLOAT: u8 = 4;
const DOUBLE: u8 = 5;
const LONG_LONG: u8 = 8;
const INT_24: u8 = 9;
const YEAR: u8 = 13;

#[derive(Default)]
pub(super) struct Decoder {
    /// Whether parameters have a count and names. `None` before the handshake.
    has_attributes: Option<bool>,
    /// The parameter types of each prepared statement, which a client may send only once.
    statements: HashMap<u32, Vec<u8>>,
    last_prepared: u32,
    is_binary: bool,
    /// The name and the type of each column of the current result.
    columns: Vec<(String, u8)>,
}

impl Decoder {
    pub(super) fn parameters(&mut self, packet: &[u8]) -> Option<Vec<String>> {
        let flags = packet.get(HEADER_BYTES + 3).unwrap_or(&0);
        let has_attributes = *self
            .has_attributes
            .get_or_insert(flags & ATTRIBUTES_FLAG != 0);
        let [_, _, _, 0, command, body @ ..] = packet else {
            return None;
        };
        if *command == CLOSE {
            self.statements.remove(&statement_id(body)?);
            return None;
        }
        self.is_binary = *command == EXECUTE;
        let id = match statement_id(body).filter(|_| self.is_binary)? {
            LAST_PREPARED => self.last_prepared,
            id => id,
        };
        let types = self.statements.get_mut(&id)?;

        let mut body = body.get(EXECUTE_PREFIX_BYTES..)?;
        if has_attributes {
            body = length_encoded(body)
                .filter(|(count, _)| *count == types.len() as u64)?
                .1;
        }
        let nulls = body.split_off(..types.len().div_ceil(8))?;
        let has_types = *body.split_off_first()? == 1;
        for kind in types.iter_mut().filter(|_| has_types) {
            *kind = body.split_off(..2)?[0];
            if has_attributes {
                string(&mut body)?;
            }
        }
        let values = types.iter().enumerate();
        values
            .map(|(index, kind)| binary(&mut body, *kind, is_set(nulls, index)))
            .collect()
    }

    pub(super) fn row(&mut self, expects: Expects, packet: &[u8]) -> Option<Vec<Column>> {
        let mut body = packet.get(HEADER_BYTES..)?;
        match (expects, *body.first()?) {
            (Expects::StatementId, OK) => {
                let parameters = little_endian(body.get(7..9)?) as usize;
                self.last_prepared = statement_id(&body[1..])?;
                self.statements
                    .insert(self.last_prepared, vec![0; parameters]);
            }
            (Expects::Result, _) => self.columns.clear(),
            (Expects::Columns { .. }, _) => {
                let [_catalog, _schema, _alias, _table, name, _original] =
                    [(); 6].map(|()| string(&mut body));
                self.columns.push((name?, *body.get(COLUMN_TYPE_OFFSET)?));
            }
            (Expects::Rows { count: 0 }, ..END) => return self.decode_row(body),
            _ => {}
        }
        None
    }

    fn decode_row(&self, mut body: &[u8]) -> Option<Vec<Column>> {
        let mut nulls: &[u8] = &[];
        if self.is_binary {
            body.split_off_first()?;
            nulls = body.split_off(..(self.columns.len() + ROW_BITMAP_OFFSET).div_ceil(8))?;
        }
        let mut row = Vec::new();
        for ((name, kind), bit) in self.columns.iter().zip(ROW_BITMAP_OFFSET..) {
            let value = if self.is_binary {
                binary(&mut body, *kind, is_set(nulls, bit))?
            } else {
                string(&mut body)?
            };
            row.push(Column {
                name: name.clone(),
                value,
            });
        }
        Some(row)
    }
}

fn is_set(bitmap: &[u8], bit: usize) -> bool {
    bitmap[bit / 8] & (1 << (bit % 8)) != 0
}

fn string(body: &mut &[u8]) -> Option<String> {
    if let Some(rest) = body.strip_prefix(&[NULL_IN_TEXT]) {
        *body = rest;
        return Some(NULL.to_string());
    }
    let (length, rest) = length_encoded(body)?;
    *body = rest;
    Some(printable(body.split_off(..length as usize)?).unwrap_or_else(|| UNKNOWN.to_string()))
}

fn binary(body: &mut &[u8], kind: u8, is_null: bool) -> Option<String> {
    let length = match kind {
        _ if is_null => return Some(NULL.to_string()),
        TINY => 1,
        SHORT | YEAR => 2,
        LONG | INT_24 | FLOAT => 4,
        LONG_LONG | DOUBLE => 8,
        _ => return string(body),
    };
    let bits = little_endian(body.split_off(..length)?);
    Some(match kind {
        FLOAT => f32::from_bits(bits as u32).to_string(),
        DOUBLE => f64::from_bits(bits).to_string(),
        _ => signed(bits, length).to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameter_types_are_remembered_for_later_executions() {
        let mut decoder = Decoder::default();
        decoder.parameters(b"\0\0\0\x01\0\0\0\0");
        decoder.row(Expects::StatementId, b"\0\0\0\x01\0\x07\0\0\0\0\0\x02\0");
        let mut execute = |rest: &[u8]| {
            decoder.parameters(&[b"\0\0\0\0\x17\x07\0\0\0\0\x01\0\0\0", rest].concat())
        };
        assert_eq!(
            execute(b"\0\x01\x02\0\xfd\0\xff\xff\x03ann").unwrap(),
            ["-1", "ann"]
        );
        assert_eq!(execute(b"\x02\0\x05\0").unwrap(), ["5", "NULL"]);
        assert_eq!(execute(b"\0\0\x05"), None);
    }
}

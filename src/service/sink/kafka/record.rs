//! The format of an event in Kafka, and the choice of its partition.

use bytes::{Bytes, BytesMut};
use kafka_protocol::records::{
    self, Compression, NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE,
    RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use serde::Deserialize;

use super::error::KafkaError;
use crate::store::Event;

const BATCH_FORMAT: RecordEncodeOptions = RecordEncodeOptions {
    version: 2,
    compression: Compression::None,
};

pub(super) struct Record {
    order_id: Bytes,
    event_id: Bytes,
    kind: Bytes,
    payload: Bytes,
}

#[derive(Deserialize)]
struct Envelope {
    #[serde(rename = "type")]
    kind: String,
    data: Subject,
}

#[derive(Deserialize)]
struct Subject {
    id: String,
}

impl Record {
    pub(super) fn new(event: &Event) -> Result<Self, serde_json::Error> {
        let Envelope { kind, data } = serde_json::from_str(&event.payload)?;
        Ok(Self {
            order_id: data.id.into(),
            event_id: event.id.to_string().into(),
            kind: kind.into(),
            payload: event.payload.clone().into(),
        })
    }

    /// Chooses the one of `count` partitions that Kafka's Java producer would.
    pub(super) fn partition(&self, count: usize) -> usize {
        (murmur2::murmur2(&self.order_id, murmur2::KAFKA_SEED) & 0x7fff_ffff) as usize % count
    }

    /// Returns the size without the framing.
    pub(super) fn bytes(&self) -> usize {
        self.order_id.len() + self.event_id.len() + self.kind.len() + self.payload.len()
    }

    fn at(&self, offset: i32, timestamp: i64) -> records::Record {
        let headers = [("id", &self.event_id), ("type", &self.kind)];
        records::Record {
            transactional: false,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
            producer_id: NO_PRODUCER_ID,
            producer_epoch: NO_PRODUCER_EPOCH,
            timestamp_type: TimestampType::Creation,
            offset: offset.into(),
            // The encoder starts another batch unless the sequence rises with the offset.
            sequence: NO_SEQUENCE + offset,
            timestamp,
            key: Some(self.order_id.clone()),
            value: Some(self.payload.clone()),
            headers: headers
                .into_iter()
                .map(|(name, value)| (name.into(), Some(value.clone())))
                .collect(),
        }
    }
}

/// Encodes the records of one partition as one batch.
pub(super) fn encode_batch(records: &[&Record]) -> Result<Bytes, KafkaError> {
    let now = jiff::Timestamp::now().as_millisecond();
    let numbered = records.iter().zip(0..);
    let records: Vec<_> = numbered
        .map(|(record, offset)| record.at(offset, now))
        .collect();

    let mut batch = BytesMut::new();
    RecordBatchEncoder::encode(&mut batch, &records, &BATCH_FORMAT)
        .map_err(|error| KafkaError::Unavailable(error.to_string()))?;
    Ok(batch.freeze())
}

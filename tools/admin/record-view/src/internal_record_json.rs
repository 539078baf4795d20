//! Converts internal records to the same JSON as Kafka's generated converters: fields in schema order, bytes in
//! base64, and tagged fields only if present.

use bytes::Bytes;
use protocol::Uuid;
use protocol::field::{FieldInfo, Kind, StructInfo};
use protocol::internal::{self, ConsumerProtocolAssignment, ConsumerProtocolSubscription, Versioned};
use protocol::wire::{DecodeError, Decoder};
use security::base64;

/// The protocol type whose subscriptions and assignments have a known schema.
const CONSUMER: &str = "consumer";

/// Converts a version-prefixed message to JSON.
pub(crate) fn json<V: Versioned>(bytes: &Bytes) -> Result<String, DecodeError> {
    write::<V>(bytes, false)
}

/// Like [`json`], but also decodes embedded consumer subscriptions and assignments where they are valid.
pub(crate) fn json_with_embedded<V: Versioned>(bytes: &Bytes) -> Result<String, DecodeError> {
    write::<V>(bytes, true)
}

fn write<V: Versioned>(bytes: &Bytes, decodes_embedded: bool) -> Result<String, DecodeError> {
    // Decode the message first only to validate it, so that the conversion below can trust every length in it.
    internal::decode::<V>(bytes.clone())?;
    let mut decoder = Decoder::new(bytes.clone());
    let version = decoder.i16()?;
    let is_flexible = V::FLEXIBLE_FROM.is_some_and(|first| version >= first);
    let mut converter = JsonConverter { decoder, version, is_flexible, decodes_embedded, protocol_type: None };
    let mut text = String::new();
    converter.structure(&mut text, V::INFO)?;
    Ok(text)
}

/// Reads one encoded message field by field and converts it to JSON.
struct JsonConverter {
    decoder: Decoder,
    version: i16,
    is_flexible: bool,
    decodes_embedded: bool,
    protocol_type: Option<String>,
}

impl JsonConverter {
    fn structure(&mut self, out: &mut String, info: &StructInfo) -> Result<(), DecodeError> {
        let all = info.fields;
        let mut written: Vec<Option<String>> = vec![None; all.len()];
        for (field, slot) in all.iter().zip(&mut written) {
            if field.meta.is_plain_in(self.version) {
                *slot = Some(self.field(field)?);
            }
        }
        if self.is_flexible {
            for _ in 0..self.decoder.uvarint()? {
                let (tag, size) = (self.decoder.uvarint()?, self.decoder.uvarint()? as usize);
                let bytes = self.decoder.take(size)?;
                let known = |field: &FieldInfo| field.meta.tag == Some(tag) && field.meta.is_tagged_in(self.version);
                if let Some(index) = all.iter().position(known) {
                    let rest = std::mem::replace(&mut self.decoder, Decoder::new(bytes));
                    written[index] = Some(self.field(&all[index])?);
                    self.decoder = rest;
                }
            }
        }
        out.push('{');
        let present = all.iter().zip(written).filter_map(|(field, text)| Some((field, text?)));
        for (index, (field, text)) in present.enumerate() {
            let comma = if index > 0 { "," } else { "" };
            out.push_str(&format!("{comma}\"{}\":{text}", to_camel_case(field.name)));
        }
        out.push('}');
        Ok(())
    }

    fn field(&mut self, field: &FieldInfo) -> Result<String, DecodeError> {
        let may_be_null = field.optional && self.version >= field.meta.nullable_since;
        // A nullable struct has a marker byte instead of a length. Null is 0 in a tagged field and -1 otherwise.
        if may_be_null && matches!(field.kind, Kind::Struct(_)) && self.decoder.i8()? <= 0 {
            return Ok("null".into());
        }
        let mut text = String::new();
        self.value(&mut text, field, &field.kind)?;
        Ok(text)
    }

    fn value(&mut self, out: &mut String, field: &FieldInfo, kind: &Kind) -> Result<(), DecodeError> {
        match kind {
            Kind::Primitive("int8") => out.push_str(&self.decoder.i8()?.to_string()),
            Kind::Primitive("int16") => out.push_str(&self.decoder.i16()?.to_string()),
            Kind::Primitive("int32") => out.push_str(&self.decoder.i32()?.to_string()),
            Kind::Primitive("int64") => out.push_str(&self.decoder.i64()?.to_string()),
            Kind::Primitive("bool") => out.push_str(if self.decoder.i8()? != 0 { "true" } else { "false" }),
            Kind::Primitive("uuid") => {
                let mut id = [0; 16];
                id.copy_from_slice(&self.decoder.take(16)?);
                out.push_str(&quoted(&Uuid(id).to_string()));
            }
            Kind::Primitive("string") => match self.length(false)? {
                None => out.push_str("null"),
                Some(length) => {
                    let text = String::from_utf8_lossy(&self.decoder.take(length)?).into_owned();
                    out.push_str(&quoted(&text));
                    if field.name == "protocol_type" {
                        self.protocol_type = Some(text);
                    }
                }
            },
            // Bytes, and other length-prefixed opaque types.
            Kind::Primitive(_) => match self.length(true)? {
                None => out.push_str("null"),
                Some(length) => {
                    let bytes = self.decoder.take(length)?;
                    let text = self.decode_embedded(field.name, &bytes);
                    out.push_str(&text.unwrap_or_else(|| quoted(&base64::encode(&bytes))));
                }
            },
            Kind::Array(inner) => match self.length(true)? {
                None => out.push_str("null"),
                Some(count) => {
                    out.push('[');
                    for index in 0..count {
                        out.push_str(if index > 0 { "," } else { "" });
                        self.value(out, field, inner)?;
                    }
                    out.push(']');
                }
            },
            Kind::Struct(info) => self.structure(out, info)?,
        }
        Ok(())
    }

    fn length(&mut self, is_int32: bool) -> Result<Option<usize>, DecodeError> {
        if self.is_flexible {
            return Ok((self.decoder.uvarint()? as usize).checked_sub(1));
        }
        let length = if is_int32 { self.decoder.i32()? } else { self.decoder.i16()?.into() };
        Ok(usize::try_from(length).ok())
    }

    /// Decodes the subscription or assignment of a consumer group member.
    fn decode_embedded(&self, field: &str, bytes: &Bytes) -> Option<String> {
        if !self.decodes_embedded || self.protocol_type.as_deref() != Some(CONSUMER) {
            return None;
        }
        match field {
            "subscription" => json::<ConsumerProtocolSubscription>(bytes).ok(),
            "assignment" => json::<ConsumerProtocolAssignment>(bytes).ok(),
            _ => None,
        }
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn to_camel_case(name: &str) -> String {
    let mut parts = name.split('_');
    let mut text = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let (first, rest) = part.split_at(part.len().min(1));
        text.push_str(&first.to_uppercase());
        text.push_str(rest);
    }
    text
}

#[cfg(test)]
mod tests {
    use protocol::internal::{
        ConsumerGroupMemberMetadataValue, GroupMetadataValue, MemberMetadata, OffsetCommitValue, PartitionsSchema,
        TransactionLogValue, encode,
    };

    use super::*;

    #[test]
    fn json_has_only_the_fields_of_the_version() {
        let value = OffsetCommitValue {
            offset: 9,
            leader_epoch: 0,
            metadata: "m\"".into(),
            commit_timestamp: 7,
            expire_timestamp: 8,
            topic_id: Uuid(std::array::from_fn(|index| index as u8)),
        };
        let at = |version| json::<OffsetCommitValue>(&encode(&value, version)).unwrap();
        assert_eq!(at(1), r#"{"offset":9,"metadata":"m\"","commitTimestamp":7,"expireTimestamp":8}"#);
        assert_eq!(at(3), r#"{"offset":9,"leaderEpoch":0,"metadata":"m\"","commitTimestamp":7}"#);
        let tagged =
            r#"{"offset":9,"leaderEpoch":0,"metadata":"m\"","commitTimestamp":7,"topicId":"AAECAwQFBgcICQoLDA0ODw"}"#;
        assert_eq!(at(4), tagged);
    }

    #[test]
    fn a_transaction_is_written_as_kafka_writes_it() {
        let value = TransactionLogValue {
            producer_id: 1,
            producer_epoch: 2,
            transaction_timeout_ms: 100,
            transaction_status: 1,
            transaction_partitions: Some(vec![PartitionsSchema { topic: "t".into(), partition_ids: vec![0, 4] }]),
            client_transaction_version: 2,
            ..TransactionLogValue::default()
        };
        let expected = r#"{"producerId":1,"producerEpoch":2,"transactionTimeoutMs":100,"transactionStatus":1,"transactionPartitions":[{"topic":"t","partitionIds":[0,4]}],"transactionLastUpdateTimestampMs":0,"transactionStartTimestampMs":0,"clientTransactionVersion":2}"#;
        assert_eq!(json::<TransactionLogValue>(&encode(&value, 1)).unwrap(), expected);
        let without_partitions = TransactionLogValue { transaction_partitions: None, ..value };
        assert!(
            json::<TransactionLogValue>(&encode(&without_partitions, 0))
                .unwrap()
                .contains(r#""transactionPartitions":null"#)
        );
    }

    #[test]
    fn classic_member_metadata_is_decoded_from_its_tagged_field() {
        // These bytes are laid out as Apache Kafka 4.3.1 writes them.
        let member = |tagged: &[u8]| {
            let value = [b"\0\0\0\0\x02c\x02h\x02\x03mt\x01\0\0\x27\x10\0\x01\0".as_slice(), tagged].concat();
            json::<ConsumerGroupMemberMetadataValue>(&value.into()).unwrap()
        };
        let both = r#"{"instanceId":null,"rackId":null,"clientId":"c","clientHost":"h","subscribedTopicNames":["mt"],"subscribedTopicRegex":"","rebalanceTimeoutMs":10000,"serverAssignor":null,"classicMemberMetadata":"#;
        assert_eq!(member(b"\x01\0"), format!("{both}null}}"));
        let classic = r#"{"sessionTimeoutMs":10000,"supportedProtocols":[{"name":"range","metadata":"AAE="}]}"#;
        let bytes = b"\x11\x01\0\0\x27\x10\x02\x06range\x03\0\x01\0\0";
        assert_eq!(member(bytes), format!("{both}{classic}}}"));
    }

    #[test]
    fn embedded_subscriptions_are_decoded_only_for_consumer_groups() {
        let subscription = ConsumerProtocolSubscription { topics: vec!["t".into()], ..Default::default() };
        let member = MemberMetadata {
            subscription: encode(&subscription, 0),
            assignment: Bytes::from_static(b"\xff"),
            ..MemberMetadata::default()
        };
        let group = |protocol_type: &str| GroupMetadataValue {
            protocol_type: protocol_type.into(),
            members: vec![member.clone()],
            ..GroupMetadataValue::default()
        };
        let decoded = json_with_embedded::<GroupMetadataValue>(&encode(&group("consumer"), 3)).unwrap();
        assert!(
            decoded.contains(r#""subscription":{"topics":["t"],"userData":null},"assignment":"/w==""#),
            "{decoded}"
        );
        for text in [
            json_with_embedded::<GroupMetadataValue>(&encode(&group("connect"), 3)).unwrap(),
            json::<GroupMetadataValue>(&encode(&group("consumer"), 3)).unwrap(),
        ] {
            assert!(text.contains(r#""subscription":"AAAAAAABAAF0/////w==""#), "{text}");
        }
        assert!(json::<GroupMetadataValue>(&Bytes::from_static(b"\0\x03\0\xff")).is_err());
    }
}

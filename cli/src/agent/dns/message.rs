//! Checks a query and fits its answer into a response (RFC 1035, and RFC 6891 for EDNS).

use std::iter::once;

use hickory_proto::ProtoError;
use hickory_proto::op::{
    Edns, Header, HeaderCounts, Message, MessageType, Metadata, OpCode, Query, ResponseCode,
};
use hickory_proto::rr::{DNSClass, Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable as _, BinEncoder};

/// The largest datagram that is read or sent. A response is also no larger than its client allows.
pub(super) const DATAGRAM_BYTES_MAX: u16 = 4096;
/// The size of an OPT record without options.
const OPT_BYTES: u16 = 11;

#[derive(Clone, Copy, Debug)]
pub(super) enum Transport {
    Udp,
    Tcp,
}

/// A message that gets a response, even if that response is only an error.
pub(super) struct Request {
    /// The decoded message. Holds only the header if the rest is malformed or has several questions.
    message: Message,
    transport: Transport,
}

pub(super) struct Answer {
    pub(super) code: ResponseCode,
    pub(super) records: Vec<Record>,
    /// The SOA record of a negative answer.
    pub(super) authority: Option<Record>,
    /// The addresses of SRV targets.
    pub(super) additionals: Vec<Record>,
    /// Whether the name has more records than an answer may hold.
    pub(super) is_limited: bool,
}

#[derive(Clone)]
pub(super) struct Response {
    pub(super) bytes: Vec<u8>,
    pub(super) is_truncated: bool,
    pub(super) is_limited: bool,
}

/// Everything in a query that its response depends on, apart from its ID.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct Form {
    /// With its letter case.
    name: Vec<u8>,
    question: (RecordType, DNSClass),
    bytes_max: u16,
    flags: (bool, bool, Option<bool>),
}

impl Answer {
    pub(super) fn empty(code: ResponseCode) -> Self {
        Self {
            code,
            records: Vec::new(),
            authority: None,
            additionals: Vec::new(),
            is_limited: false,
        }
    }
}

impl Request {
    /// Returns `None` if the message has no header, or is itself a response. Answering a response
    /// could start a loop.
    pub(super) fn parse(bytes: &[u8], transport: Transport) -> Option<Self> {
        let Header { metadata, counts } = Header::from_bytes(bytes).ok()?;
        if metadata.message_type == MessageType::Response {
            return None;
        }
        // Decode only messages with at most one question, because the decoder reserves memory for
        // as many questions as the header claims.
        let whole = (counts.queries <= 1).then(|| Message::from_vec(bytes).ok());
        let mut message = whole
            .flatten()
            .unwrap_or_else(|| Message::new(metadata.id, MessageType::Query, metadata.op_code));
        message.metadata = metadata;
        Some(Self { message, transport })
    }

    /// # Errors
    /// The response code for anything but an ordinary query.
    pub(super) fn question(&self) -> Result<&Query, ResponseCode> {
        if self.message.version() > 0 {
            return Err(ResponseCode::BADVERS);
        }
        if self.message.metadata.op_code != OpCode::Query {
            return Err(ResponseCode::NotImp);
        }
        let question = self.message.queries.first().ok_or(ResponseCode::FormErr)?;
        let is_transfer = matches!(question.query_type(), RecordType::AXFR | RecordType::IXFR);
        match matches!(question.query_class(), DNSClass::IN | DNSClass::ANY) && !is_transfer {
            true => Ok(question),
            false => Err(ResponseCode::Refused),
        }
    }

    pub(super) fn form(&self, question: &Query) -> Form {
        let metadata = &self.message.metadata;
        let dnssec_ok = self.message.edns.as_ref().map(|it| it.flags().dnssec_ok);
        let labels = question.name().iter();
        let name = labels.flat_map(|label| once(label.len() as u8).chain(label.iter().copied()));
        Form {
            name: name.collect(),
            question: (question.query_type(), question.query_class()),
            bytes_max: self.bytes_max(),
            flags: (
                metadata.recursion_desired,
                metadata.checking_disabled,
                dnssec_ok,
            ),
        }
    }

    /// Turns the response to another query of the same [`Form`] into this one's.
    pub(super) fn adopt(&self, mut response: Response) -> Response {
        response.bytes[..2].copy_from_slice(&self.message.metadata.id.to_be_bytes());
        response
    }

    fn bytes_max(&self) -> u16 {
        match self.transport {
            Transport::Udp => self.message.max_payload().min(DATAGRAM_BYTES_MAX),
            Transport::Tcp => u16::MAX,
        }
    }

    /// Encodes as many records as fit. Omitting additional records does not count as truncation
    /// (RFC 2181 §9), and room is always reserved for the OPT record. The library's encoder for
    /// whole messages follows neither rule.
    pub(super) fn respond(&self, answer: &Answer) -> Result<Response, ProtoError> {
        let bytes_max = self.bytes_max();
        let opt = self.opt(answer.code);
        let mut bytes = Vec::new();
        let mut encoder = BinEncoder::new(&mut bytes);
        encoder.set_max_size(bytes_max - opt.as_ref().map_or(0, |_| OPT_BYTES));
        let header = encoder.place::<Header>()?;
        let mut counts = HeaderCounts {
            queries: encoder.emit_all(self.message.queries.iter())? as u16,
            answers: fit(&mut encoder, &answer.records)?,
            authorities: fit(&mut encoder, answer.authority.as_slice())?,
            additionals: 0,
        };
        let is_truncated = usize::from(counts.answers + counts.authorities)
            < answer.records.len() + answer.authority.iter().len();
        if !is_truncated {
            counts.additionals = fit(&mut encoder, &answer.additionals)?;
        }
        encoder.set_max_size(bytes_max);
        counts.additionals += fit(&mut encoder, opt.as_slice())?;

        let mut metadata = Metadata::response_from_request(&self.message.metadata);
        metadata.response_code = answer.code;
        metadata.authoritative =
            matches!(answer.code, ResponseCode::NoError | ResponseCode::NXDomain);
        metadata.truncation = is_truncated;
        header.replace(&mut encoder, Header { metadata, counts })?;
        Ok(Response {
            bytes,
            is_truncated,
            is_limited: answer.is_limited,
        })
    }

    /// Only a query with EDNS gets a response with EDNS.
    fn opt(&self, code: ResponseCode) -> Option<Record> {
        let theirs = self.message.edns.as_ref()?;
        let mut edns = Edns::new();
        edns.set_max_payload(DATAGRAM_BYTES_MAX)
            .set_dnssec_ok(theirs.flags().dnssec_ok)
            .set_rcode_high(code.high());
        Some(Record::from(&edns))
    }
}

/// Writes the records that fit, and returns their number.
fn fit(encoder: &mut BinEncoder<'_>, records: &[Record]) -> Result<u16, ProtoError> {
    match encoder.emit_all(records.iter()) {
        Ok(count) | Err(ProtoError::NotAllRecordsWritten { count, .. }) => {
            // The start of the record that did not fit is still in the buffer.
            encoder.trim();
            Ok(count as u16)
        }
        Err(error) => Err(error),
    }
}

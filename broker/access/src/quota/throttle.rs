//! Applies quotas to one request: charges its bytes and CPU time, sets the throttle time in its response, and mutes
//! its connection for that time.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::time::{Duration, Instant};

use protocol::api::{Message, Request};
use protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, FetchRequest, ProduceRequest, ShareFetchRequest,
    WriteTxnMarkersRequest,
};

use super::QuotaAccount;
use super::limits::QuotaType;

/// The throttling state of a request. Exists only while quotas are configured.
pub struct RequestThrottle {
    account: QuotaAccount,
    api_key: i16,
    /// The throttle time from the produce quota.
    produce_ms: i32,
}

impl RequestThrottle {
    /// Creates the throttling state for a request, and charges a Produce request's size to the produce quota.
    ///
    /// A Produce request is charged and the connection muted before the request is handled. Otherwise pipelined
    /// requests would already be in progress by the time the response is sent.
    pub fn new<R: Request>(account: QuotaAccount, request_bytes: usize) -> Box<RequestThrottle> {
        let mut produce_ms = 0;
        if R::KEY == ProduceRequest::KEY {
            let (bytes, now_ms) = (request_bytes as f64, account.now_ms());
            produce_ms = account.quotas.record(QuotaType::Produce, &account.client, bytes, now_ms);
            account.mute_for(QuotaType::Produce, produce_ms);
        }
        Box::new(RequestThrottle { account, api_key: R::KEY, produce_ms })
    }

    /// Sets the response's throttle time to the longest of the request quota's delay, the produce quota's delay and any
    /// delay that the handler set. The connection is muted for that time.
    pub fn apply(&self, response: &mut impl Message) {
        let account = &self.account;
        let request_ms = match self.api_key {
            WriteTxnMarkersRequest::KEY => 0,
            _ => account.quotas.request_time_throttle_ms(&account.client, account.now_ms()),
        };
        let mut ignored = 0;
        let throttle_ms = response.throttle_time_ms().unwrap_or(&mut ignored);
        if request_ms > self.produce_ms.max(*throttle_ms) {
            *throttle_ms = request_ms;
            account.mute_for(QuotaType::Request, request_ms);
        } else if self.produce_ms > 0 {
            *throttle_ms = self.produce_ms;
        } else if let Some(quota_type) = self.quota_type() {
            account.mute_for(quota_type, *throttle_ms);
        }
    }

    /// The quota that this API's handler charges.
    fn quota_type(&self) -> Option<QuotaType> {
        match self.api_key {
            FetchRequest::KEY | ShareFetchRequest::KEY => Some(QuotaType::Fetch),
            CreateTopicsRequest::KEY | DeleteTopicsRequest::KEY | CreatePartitionsRequest::KEY => {
                Some(QuotaType::ControllerMutation)
            }
            _ => None,
        }
    }
}

/// Accumulates the CPU time of a request and charges it on drop.
pub struct CpuMeter {
    account: QuotaAccount,
    spent: Duration,
}

impl CpuMeter {
    /// Returns `None` if no request time quota is configured.
    pub fn if_limited(account: QuotaAccount) -> Option<CpuMeter> {
        let is_limited = account.quotas.limits.load().has(QuotaType::Request);
        is_limited.then(|| CpuMeter { account, spent: Duration::ZERO })
    }

    pub fn time<T>(&mut self, work: impl FnOnce() -> T) -> T {
        let started = Instant::now();
        let result = work();
        self.spent += started.elapsed();
        result
    }

    /// Runs `future`, charging only the time spent polling it.
    pub async fn drive<T>(&mut self, mut future: Pin<Box<dyn Future<Output = T> + Send>>) -> T {
        poll_fn(|context| self.time(|| future.as_mut().poll(context))).await
    }
}

impl Drop for CpuMeter {
    fn drop(&mut self) {
        let QuotaAccount { quotas, client, .. } = &self.account;
        quotas.record_request_time(client, self.spent, self.account.now_ms());
    }
}

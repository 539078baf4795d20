//! PushTelemetry: receives a client's subscribed metrics (KIP-714).

use context::Context;
use protocol::ErrorCode;
use protocol::messages::push_telemetry::*;
use tokio::sync::Semaphore;
use tracing::{debug, warn};

/// Limits concurrent decompression and decoding. Further pushes wait, which blocks their connections.
static DECODE_PERMITS: Semaphore = Semaphore::const_new(2);

/// Stores the pushed metrics for `/metrics`.
pub(crate) async fn handle(context: Context, request: PushTelemetryRequest) -> PushTelemetryResponse {
    let error_code = push(&context, request).await.err().unwrap_or(ErrorCode::NONE);
    PushTelemetryResponse { error_code, ..Default::default() }
}

async fn push(context: &Context, request: PushTelemetryRequest) -> Result<(), ErrorCode> {
    let (id, client_id) = (request.client_instance_id, &*context.client_id);
    context.connection.set_client_instance_id(id);
    let max_bytes = usize::try_from(context.broker.config().telemetry_max_bytes).unwrap_or(0);
    let now_ms = context.broker.clock().now().monotonic_ms;
    let admitted = context.broker.telemetry().admit(&context.telemetry_client(), request, max_bytes, now_ms);
    let push = admitted.inspect_err(|error| match *error {
        ErrorCode::TELEMETRY_TOO_LARGE => {
            warn!(
                client_id, %id, max_bytes,
                "client metrics exceed telemetry.max.bytes; raise it, or subscribe to fewer metrics"
            );
        }
        error => debug!(client_id, %id, %error, "client metrics rejected"),
    })?;
    let max_bytes = context.broker.config().limits.telemetry_push_bytes.max(max_bytes);
    let permit = DECODE_PERMITS.acquire().await.expect("the semaphore is never closed");
    let (broker, owned_client_id) = (context.broker.clone(), context.client_id.clone());
    let stored = tokio::task::spawn_blocking(move || {
        // Hold the permit until decoding ends, even if the connection closes.
        let _permit = permit;
        broker.telemetry().store(&push, &owned_client_id, max_bytes, now_ms)
    });
    // `stored.await` fails if the task panicked. The panic hook has already logged that, so drop the join error.
    stored.await.unwrap_or(Err(ErrorCode::UNKNOWN_SERVER_ERROR)).inspect_err(|error| {
        warn!(
            client_id, %id, %error, max_bytes,
            "failed to decode client metrics: expected OpenTelemetry MetricsData of at most max_bytes uncompressed"
        );
    })
}

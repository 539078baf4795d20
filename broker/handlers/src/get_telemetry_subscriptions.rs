//! GetTelemetrySubscriptions: tells a client which metrics to push, and how often (KIP-714).

use cluster::new_id;
use context::Context;
use protocol::messages::get_telemetry_subscriptions::*;
use telemetry::ACCEPTED_CODECS;

/// Returns the union of the subscriptions that match the client, which is usually empty.
pub(crate) async fn handle(
    context: Context,
    request: GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let error_response = |error_code| GetTelemetrySubscriptionsResponse { error_code, ..Default::default() };
    let telemetry = context.broker.telemetry();
    let id = match request.client_instance_id {
        id if !id.is_zero() => id,
        _ => match new_id() {
            Ok(id) => id,
            Err(error) => return error_response(error),
        },
    };
    let now_ms = context.broker.clock().now().monotonic_ms;
    context.connection.set_client_instance_id(id);
    match telemetry.get_subscription(&context.telemetry_client(), id, now_ms) {
        Ok(subscription) => GetTelemetrySubscriptionsResponse {
            client_instance_id: subscription.client_instance_id,
            subscription_id: subscription.subscription_id,
            accepted_compression_types: ACCEPTED_CODECS.map(|codec| codec as i8).to_vec(),
            push_interval_ms: i32::try_from(subscription.push_interval_ms).unwrap_or(i32::MAX),
            telemetry_max_bytes: context.broker.config().telemetry_max_bytes,
            delta_temporality: true,
            requested_metrics: subscription.metrics.into_iter().collect(),
            ..Default::default()
        },
        Err(error) => error_response(error),
    }
}

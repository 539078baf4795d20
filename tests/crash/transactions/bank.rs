//! Bank transfers between accounts. The total balance must never change.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Isolation, TopicPartition};
use test_support::transactional_producer::TransactionProtocol;

use super::context::{ClientContext, committed_consumer, poll_with_retries};
use super::history::{PartitionKey, RecordId};
use super::observers::latest_offset;
use super::producer::{LONG_TIMEOUT_MS, Producer, ProducerConfig, StopReason};

pub(crate) const BANK_TOPIC: &str = "bank";
pub(crate) const PARTITIONS: i32 = 2;
const ACCOUNTS: i32 = 5;
/// Initial balance of each account.
const INITIAL_BALANCE: i64 = 100;
/// Poll timeout while reading up to the last stable offset.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);

/// A log record with an account's balance after a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) transfer: u64,
    pub(crate) account: i32,
    pub(crate) balance: i64,
}

impl Statement {
    fn encode(&self) -> String {
        format!("{}/{}/{}", self.transfer, self.account, self.balance)
    }

    pub(crate) fn parse(text: &str) -> Option<Statement> {
        let mut parts = text.split('/');
        let (transfer, account) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
        Some(Statement { transfer, account, balance: parts.next()?.parse().ok()? })
    }
}

/// All account balances and the number of the last transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Balances {
    balances: Vec<i64>,
    pub(crate) transfers: u64,
}

impl Balances {
    /// Computes the balances from the statements, which may be interleaved across partitions in any order.
    ///
    /// # Errors
    /// A partial, duplicate or missing transfer, or a change in the total balance.
    pub(crate) fn replay(statements: &[Statement]) -> Result<Balances, String> {
        let mut state = Balances { balances: vec![INITIAL_BALANCE; ACCOUNTS as usize], transfers: 0 };
        let mut transfers: BTreeMap<u64, Vec<Statement>> = BTreeMap::new();
        statements.iter().for_each(|statement| transfers.entry(statement.transfer).or_default().push(*statement));
        for (transfer, entries) in transfers {
            let accounts_differ = entries.len() == 2 && entries[0].account != entries[1].account;
            if transfer != state.transfers + 1 || !accounts_differ {
                return Err(format!("after transfer {} comes {entries:?}", state.transfers));
            }
            for Statement { account, balance, .. } in &entries {
                state.balances[*account as usize] = *balance;
            }
            state.transfers = transfer;
            let sum: i64 = state.balances.iter().sum();
            if sum != INITIAL_BALANCE * i64::from(ACCOUNTS) {
                return Err(format!("{sum} in all after {entries:?}"));
            }
        }
        Ok(state)
    }

    fn random_transfer(&self, random: &mut fastrand::Rng) -> [Statement; 2] {
        let from = random.i32(0..ACCOUNTS);
        let to = (from + random.i32(1..ACCOUNTS)) % ACCOUNTS;
        let amount = random.i64(0..40);
        let transfer = self.transfers + 1;
        [(from, -amount), (to, amount)].map(|(account, change)| {
            let balance = self.balances[account as usize] + change;
            Statement { transfer, account, balance }
        })
    }

    fn apply(&mut self, statements: &[Statement; 2]) {
        for Statement { account, balance, .. } in statements {
            self.balances[*account as usize] = *balance;
        }
        self.transfers = statements[0].transfer;
    }
}

/// Makes transfers until stopped. Each new producer instance starts from the committed balances.
pub(crate) async fn transfer(context: ClientContext, mut random: fastrand::Rng) {
    let protocol = if random.bool() { TransactionProtocol::V2 } else { TransactionProtocol::V1 };
    let config = ProducerConfig { transactional_id: "banker".into(), protocol, timeout_ms: LONG_TIMEOUT_MS };
    let mut last_committed = 0;
    while !context.is_stopped() {
        let mut producer = Producer::init(context.with_own_connections().await, &config).await;
        let mut state = Balances::replay(&statements(&context).await).unwrap_or_else(|error| panic!("{error}"));
        assert!(
            state.transfers >= last_committed,
            "transfer {last_committed} was committed, but the latest is {}",
            state.transfers
        );
        while !context.is_stopped() {
            let (next, retries, ending) = (state.random_transfer(&mut random), random.u32(..4) > 0, random.u32(..8));
            producer.retries = retries;
            match transact(&mut producer, &next, ending).await {
                Ok(true) => state.apply(&next),
                Ok(false) => {}
                Err(StopReason::GaveUp) => break,
                Err(StopReason::Rejected(api, code)) => {
                    panic!("the producer was not fenced, but {api} returned {code}")
                }
            }
            last_committed = state.transfers;
            // With `ending` 0, `transact` left the transaction open. Abandon it and start a new producer instance.
            if ending == 0 {
                break;
            }
        }
    }
}

async fn transact(producer: &mut Producer, statements: &[Statement; 2], ending: u32) -> Result<bool, StopReason> {
    for statement in statements {
        let partition: PartitionKey = (BANK_TOPIC, statement.account % PARTITIONS);
        producer.write(&BTreeMap::from([(partition, vec![statement.encode()])])).await?;
    }
    if ending > 0 {
        producer.end(ending > 1).await?;
    }
    Ok(ending > 1)
}

/// Reads all committed `Statement` records from the bank topic. No producer may be running meanwhile.
async fn statements(context: &ClientContext) -> Vec<Statement> {
    let mut partitions = Vec::new();
    for partition in 0..PARTITIONS {
        // Skip empty partitions, on which the consumer would wait.
        if latest_offset(context, (BANK_TOPIC, partition), Isolation::ReadCommitted).await != Some(0) {
            partitions.push(TopicPartition::new(BANK_TOPIC, partition));
        }
    }
    let mut consumer = committed_consumer(&context.cluster, &partitions).await;
    let mut found = Vec::new();
    while !consumer.is_caught_up() {
        let Some(record) = poll_with_retries(&mut consumer, POLL_TIMEOUT).await else { continue };
        let text = std::str::from_utf8(record.value.as_deref().unwrap_or_default()).unwrap_or_default();
        let statement = RecordId::parse(text).and_then(|(_, payload)| Statement::parse(payload));
        found.push(statement.unwrap_or_else(|| panic!("not a statement: {record:?}")));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::{Balances, Statement};

    fn statement(transfer: u64, account: i32, balance: i64) -> Statement {
        Statement { transfer, account, balance }
    }

    #[test]
    fn replay_accepts_only_complete_balanced_transfers() {
        let good = [statement(1, 0, 90), statement(2, 2, 105), statement(1, 1, 110), statement(2, 0, 85)];
        let state = Balances::replay(&good).unwrap();
        assert_eq!((state.balances, state.transfers), (vec![85, 110, 105, 100, 100], 2));
        assert_eq!(Statement::parse(&good[1].encode()), Some(good[1]));
        let without =
            |at: usize| good.iter().enumerate().filter(|(i, _)| *i != at).map(|(_, s)| *s).collect::<Vec<_>>();
        (0..4).for_each(|at| assert!(Balances::replay(&without(at)).is_err(), "without {at}"));
        let with = |more: Statement| Balances::replay(&[&good[..], &[more]].concat());
        assert!(with(statement(2, 0, 85)).is_err(), "a duplicate statement");
        assert!(with(statement(3, 0, 80)).is_err(), "a partial transfer");
        let other = [statement(1, 0, 90), statement(1, 1, 111)];
        assert!(Balances::replay(&other).is_err(), "an unbalanced transfer");
        assert!(Balances::replay(&good[1..2]).is_err(), "the first statement is missing");
    }
}

//! Reconciles KafkaUser resources.
//!
//! A ConfigMap lists the principals of each resource, and gets each before anything is granted to it. A principal that no
//! resource claims any more is revoked, even if the resource was deleted while the reconciler was down. This needs no
//! finalizer, which would block the deletion of the namespace after an uninstall.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use client::Cluster;
use config_files::{DeclaredAuthentication, DeclaredUser};
use ordered::CollectOrdered;
use security::{CertificateAuthority, Mechanism, Secret};
use serde_json::{Value, json};
use toolkit::admin::scram::ITERATIONS;
use toolkit::error::Failure;

use super::clients_ca;
use super::reconciler::Pass;
use super::resource::{Problem, Reason, Resource, Verdict, log};
use super::user_secret::UserSecret;
use crate::user::access::{self, is_authorizer_disabled};
use crate::user::credentials;

/// The brokers store only a hash, so a password that was changed by hand, or by a restore, is corrected only by storing it
/// again. Each time is a write to the metadata log.
const PASSWORD_REFRESH: Duration = Duration::from_secs(3600);

/// The password that this process last stored for each user, and when.
pub(super) type StoredPasswords = HashMap<String, (Secret, Instant)>;

/// The user names that each resource has had, by the name of the resource.
struct Ledger {
    path: String,
    names: BTreeMap<String, BTreeSet<String>>,
}

struct Users<'a> {
    ledger: Ledger,
    reserved: Result<BTreeSet<String>, Problem>,
    ca: Result<CertificateAuthority, Problem>,
    passwords: &'a mut StoredPasswords,
}

pub(super) async fn reconcile(
    pass: &mut Pass<'_>,
    mut resources: Vec<Resource>,
    passwords: &mut StoredPasswords,
) -> Result<(), Problem> {
    let ca = clients_ca::load_or_create(pass.api, pass.args);
    let mut users = Users { ledger: Ledger::load(pass)?, reserved: reserved_names(pass).await, ca, passwords };
    let mut unlisted: BTreeSet<String> = users.ledger.names.keys().cloned().collect_set();
    resources.retain(|resource| !resource.is_deleted());
    for resource in &resources {
        unlisted.remove(&resource.metadata.name);
    }
    let mut outcome = Ok(());
    for name in unlisted {
        outcome = outcome.and(users.revoke_if_deleted(pass, &name).await);
    }
    for mut resource in resources {
        if pass.is_due(&resource) {
            let outcome = users.check(pass, &resource).await;
            let (verdict, fields) = outcome.unwrap_or_else(|problem| (Verdict::NotReady(problem), json!({})));
            pass.report(&mut resource, &verdict, fields);
        }
    }
    outcome
}

/// The users that a resource may not change: whoever can create one must not gain a super user's rights, or lock the brokers
/// out.
async fn reserved_names(pass: &Pass<'_>) -> Result<BTreeSet<String>, Problem> {
    let super_users = crate::acl::super_users(pass.cluster()?).await?;
    let super_users = super_users.ok_or_else(|| Reason::KafkaError.because("cannot read the setting super.users"))?;
    let names = super_users.iter().filter_map(|principal| principal.strip_prefix("User:")).map(str::to_owned);
    let names = names.filter(|name| !pass.args.allowed_super_users.contains(name));
    Ok(names.chain(pass.args.reserved_users.iter().cloned()).collect_set())
}

impl Users<'_> {
    /// Returns the verdict, and the other fields of the status.
    async fn check(&mut self, pass: &Pass<'_>, resource: &Resource) -> Result<(Verdict, Value), Problem> {
        if resource.is_paused() {
            return Ok((Verdict::Paused, json!({})));
        }
        let declared = declaration(pass, resource)?;
        let (cluster, name) = (pass.cluster()?, declared.user_name());
        if self.reserved.as_ref().map_err(Problem::clone)?.contains(&name) {
            return Err(Reason::NotSupported.because(format!(
                "{name} is one of the chart's own users, or a super user; choose another name, or add a super user to \
                 reconciler.allowedSuperUsers"
            )));
        }
        let acls = access::expand(declared.acls.as_deref().unwrap_or_default(), &name)
            .map_err(|failure| Reason::InvalidResource.because(failure.to_string()))?;
        let is_address =
            |host: &str| host == "*" || host.split('/').next().is_some_and(|ip| ip.parse::<IpAddr>().is_ok());
        if let Some(host) = acls.iter().map(|acl| &acl.entry.host).find(|host| !is_address(host)) {
            return Err(
                Reason::InvalidResource.because(format!("host {host} matches no client; use an IP address, or *"))
            );
        }
        let secret = UserSecret::load(pass, resource, &declared)?;
        self.ledger.add(pass, &declared.name, &name)?;
        let mut changes = Vec::new();
        // Restrictions are in place before a credential works.
        access::set_quotas(cluster, &name, &declared.quotas.clone().unwrap_or_default(), false, &mut changes).await?;
        match access::set_acls(cluster, &name, &acls, false, &mut changes).await {
            Err(failure) if is_authorizer_disabled(&failure) && !acls.is_empty() => {
                let message = "ACLs are disabled; set the chart's authorizerClassName, or remove spec.authorization";
                return Err(Reason::KafkaError.because(message));
            }
            Err(failure) if is_authorizer_disabled(&failure) => {}
            outcome => outcome?,
        }
        changes.iter().for_each(|change| pass.collection.log(&declared.name, change));
        let has_secret = self.set_credential(cluster, &declared, &secret).await?;
        self.revoke_except(pass, &declared.name, Some(&name)).await?;
        let fields = json!({ "username": name, "secret": has_secret.then_some(&declared.name) });
        Ok((Verdict::Ready { warnings: Vec::new() }, fields))
    }

    /// Returns whether the user has a Secret.
    async fn set_credential(
        &mut self,
        cluster: &Cluster,
        declared: &DeclaredUser,
        secret: &UserSecret<'_>,
    ) -> Result<bool, Problem> {
        let name = &declared.name;
        if secret.holds_password() {
            // The Secret comes first. A credential whose password is in no Secret would lock its clients out.
            let password = secret.write_password()?;
            let is_stored =
                |(stored, time): &(Secret, Instant)| *stored == password && time.elapsed() < PASSWORD_REFRESH;
            if !self.passwords.get(name).is_some_and(is_stored) || !has_credential(cluster, name).await? {
                self.passwords.remove(name);
                credentials::set(cluster, name, &password, &[Mechanism::ScramSha512], ITERATIONS).await?;
                self.passwords.insert(name.clone(), (password, Instant::now()));
            }
            return Ok(true);
        } else if secret.holds_certificate() {
            secret.write_certificate(self.ca.as_ref().map_err(Problem::clone)?)?;
            return Ok(true);
        }
        // A password that is in no Secret of this resource was set by somebody else, and stays.
        if declared.authentication == DeclaredAuthentication::Unspecified && secret.password().is_some() {
            self.remove_credential(cluster, name).await?;
        }
        secret.delete()?;
        Ok(false)
    }

    /// A resource that has only lost its label keeps its access, because a typo must not lock its clients out.
    async fn revoke_if_deleted(&mut self, pass: &Pass<'_>, name: &str) -> Result<(), Problem> {
        if pass.collection.exists(pass.api, name)? { Ok(()) } else { self.revoke_except(pass, name, None).await }
    }

    /// Removes the credentials, ACLs and quotas of every user name that a resource has had, except for `kept`.
    async fn revoke_except(&mut self, pass: &Pass<'_>, resource_name: &str, kept: Option<&str>) -> Result<(), Problem> {
        let names = self.ledger.names.get(resource_name).cloned().unwrap_or_default();
        let (remaining, revoked): (BTreeSet<String>, _) =
            names.into_iter().partition(|name| Some(name.as_str()) == kept);
        for name in &revoked {
            if self.reserved.as_ref().map_err(Problem::clone)?.contains(name) {
                log(&format!("{name} keeps its access, because it has become a super user or a reserved one"));
                continue;
            }
            let (cluster, mut changes) = (pass.cluster()?, Vec::new());
            self.remove_credential(cluster, name).await?;
            match access::set_acls(cluster, name, &BTreeSet::new(), false, &mut changes).await {
                Err(failure) if is_authorizer_disabled(&failure) => {}
                outcome => outcome?,
            }
            access::set_quotas(cluster, name, &BTreeMap::new(), false, &mut changes).await?;
            pass.collection.log(resource_name, &format!("removed the password, ACLs and quotas of {name}"));
        }
        if revoked.is_empty() { Ok(()) } else { self.ledger.set(pass, resource_name, remaining) }
    }

    async fn remove_credential(&mut self, cluster: &Cluster, name: &str) -> Result<(), Problem> {
        self.passwords.remove(name);
        Ok(credentials::remove(cluster, name).await.map(drop)?)
    }
}

fn declaration(pass: &Pass<'_>, resource: &Resource) -> Result<DeclaredUser, Problem> {
    let parsed = config_files::read_users(&[pass.collection.source(resource)?]).pop();
    let parsed = parsed.ok_or_else(|| Reason::InvalidResource.because("the resource declares no user"))?;
    parsed.map_err(|(_, reason)| Reason::InvalidResource.because(reason))
}

async fn has_credential(cluster: &Cluster, name: &str) -> Result<bool, Failure> {
    Ok(credentials::mechanisms(cluster, name).await?.contains(&Mechanism::ScramSha512))
}

impl Ledger {
    fn load(pass: &Pass<'_>) -> Result<Ledger, Failure> {
        // In the reconciler's own namespace, the ledger outlasts the watched one.
        let own_namespace = pass.api.own_namespace()?;
        let collection = format!("/api/v1/namespaces/{own_namespace}/configmaps");
        let suffix = if pass.namespace == own_namespace { String::new() } else { format!("-{}", pass.namespace) };
        let name = format!("{}-reconciled-users{suffix}", pass.args.cluster_name);
        let path = format!("{collection}/{name}");
        let Some(found) = pass.api.find(&path)? else {
            pass.api.create(&collection, &json!({ "metadata": { "name": name } }))?;
            return Ok(Ledger { path, names: BTreeMap::new() });
        };
        let split =
            |names: &Value| names.as_str().unwrap_or_default().split_whitespace().map(str::to_owned).collect_set();
        let entries = found["data"].as_object().into_iter().flatten();
        Ok(Ledger { path, names: entries.map(|(key, names)| (key.clone(), split(names))).collect_map() })
    }

    fn add(&mut self, pass: &Pass<'_>, resource_name: &str, name: &str) -> Result<(), Problem> {
        let mut names = self.names.get(resource_name).cloned().unwrap_or_default();
        if names.insert(name.to_owned()) { self.set(pass, resource_name, names) } else { Ok(()) }
    }

    fn set(&mut self, pass: &Pass<'_>, resource_name: &str, names: BTreeSet<String>) -> Result<(), Problem> {
        let text = (!names.is_empty()).then(|| Vec::from_iter(names.iter().cloned()).join(" "));
        pass.api.patch(&self.path, &json!({ "data": { resource_name: text } }))?;
        self.names.insert(resource_name.to_owned(), names);
        Ok(())
    }
}

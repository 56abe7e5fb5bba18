//! Checks an etcd cluster.

use std::time::Duration;

use async_trait::async_trait;
use etcd_client::{Client, Error, GetOptions, Txn, TxnOp};
use flashlock_lock::etcd::{PERMISSION_DENIED, RESOURCE_EXHAUSTED};
use flashlock_platform::{PROBE_TAG, minimum};
use futures::future::join_all;

use super::monitor::{Probe, ProbeResult};
use super::report::{Check, Report};
use crate::tls::EtcdCluster;

const TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct EtcdProbe {
    pub cluster: EtcdCluster,
    /// The prefix of all lock keys.
    pub prefix: &'static str,
}

struct Member {
    cluster_id: u64,
    version: Option<String>,
}

#[async_trait]
impl Probe for EtcdProbe {
    async fn run(&self, report: &mut Report) -> ProbeResult {
        let endpoints = &self.cluster.endpoints;
        let queries: Vec<_> = endpoints.iter().map(|url| self.query(url)).collect();

        let mut members = Vec::new();
        let mut failures = Vec::new();
        for (endpoint, result) in endpoints.iter().zip(join_all(queries).await) {
            match result {
                Ok(member) => members.push(member),
                Err(Error::GRpcStatus(status)) => match self.remedy(status.code().into()) {
                    Some(remedy) => {
                        report.fail(Check::Permissions, status.message(), &remedy);
                        return Ok(());
                    }
                    None => failures.push(format!("{endpoint}: {}", status.message())),
                },
                Err(error) => failures.push(format!("{endpoint}: {error}")),
            }
        }

        let first = members.first().ok_or_else(|| failures.join(", "))?;
        report.pass(Check::Connectivity, "connected");
        report.version(first.version.as_deref(), minimum::ETCD);
        report.pass(Check::Permissions, "lock keys are readable and writable");
        for failure in failures {
            report.warn(Check::Topology, failure, "restore this member");
        }
        if members
            .iter()
            .any(|member| member.cluster_id != first.cluster_id)
        {
            report.fail(
                Check::Topology,
                "the URLs lead to different clusters, which would each grant the same lock",
                "list the members of one cluster",
            );
        }
        Ok(())
    }
}

impl EtcdProbe {
    /// The transaction never takes its `else` branch, but etcd still checks the permissions, quota
    /// and quorum for that write.
    async fn query(&self, endpoint: &str) -> Result<Member, Error> {
        let options = self.cluster.options.clone();
        let options = options.with_timeout(TIMEOUT).with_connect_timeout(TIMEOUT);
        let mut client = Client::connect([endpoint], Some(options)).await?;

        let unused = [
            TxnOp::get(self.prefix, Some(GetOptions::new().with_prefix())),
            TxnOp::put(self.prefix, PROBE_TAG, None),
        ];
        let response = client.txn(Txn::new().or_else(unused)).await?;

        // A server may reserve its status for administrators.
        let status = client.status().await.ok();
        Ok(Member {
            cluster_id: response.header().map_or(0, |header| header.cluster_id()),
            version: status.map(|status| status.version().to_string()),
        })
    }

    /// Returns the remedy for a gRPC status that concerns the whole cluster.
    fn remedy(&self, code: i32) -> Option<String> {
        match code {
            PERMISSION_DENIED => Some(format!("grant readwrite on the prefix {}", self.prefix)),
            RESOURCE_EXHAUSTED => Some("compact and defragment etcd, then disarm its alarm".into()),
            _ => None,
        }
    }
}

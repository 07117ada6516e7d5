//! A fake of pve1's API, modelled on the recorded transcripts. Requests can change its groups and nodes.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use host::https::Request;

use super::*;

/// The cluster state that the API reports.
#[derive(Default)]
pub(super) struct Cluster {
    pub nodes: Value,
    pub status: Value,
    pub lrm: &'static str,
    /// The name and comment of each group.
    pub groups: Vec<(String, String)>,
    /// The node that has no certificate yet.
    pub node_without_certificate: Option<String>,
    /// A log of all modifying requests.
    pub changes: Vec<String>,
}

impl Cluster {
    /// Sets the node list to pveN for each N in `numbers`. The nodes in `offline` are still joining.
    pub fn set_nodes(&mut self, numbers: &[u32], offline: &[u32]) {
        let node = |n: &u32| json!({"name": format!("pve{n}"), "nodeid": n.to_string(), "quorum_votes": "1", "ring0_addr": format!("10.88.0.{}", 10 + n)});
        let state = |n: &u32| json!({"type": "node", "name": format!("pve{n}"), "online": u8::from(!offline.contains(n))});
        let is_quorate = 2 * offline.len() < numbers.len();
        let cluster =
            json!({"type": "cluster", "name": "oracle", "quorate": u8::from(is_quorate), "version": 1});
        self.nodes = numbers.iter().map(node).collect();
        self.status = [cluster].into_iter().chain(numbers.iter().map(state)).collect();
        self.node_without_certificate = offline.first().map(|n| format!("pve{n}"));
    }

    fn respond(&mut self, request: &Request) -> Result<Value, (u16, String)> {
        let path = request.path.strip_prefix("/api2/json").unwrap();
        let form = request.form.as_ref().map_or("", |form| form.expose_secret());
        if request.method != "GET" && path != "/access/ticket" {
            assert_eq!(request.csrf.as_ref().unwrap().expose_secret(), "6A61F1E0:csrf");
            self.changes.push(format!("{} {path}", request.method));
            if self.status[0]["quorate"] == 0 {
                return Err((500, "cluster not ready - no quorum?".to_owned()));
            }
        }
        match (request.method, path) {
            ("POST", "/access/ticket") => {
                let valid_passwords =
                    ["Very-Secret-9%21", "PVE%3Aroot%40pam%3A6A61F1E0%3A%3ATICKET-SECRET%3D%3D"];
                if valid_passwords
                    .iter()
                    .any(|password| form == format!("username=root%40pam&password={password}"))
                {
                    Ok(
                        json!({"ticket": "PVE:root@pam:3E8::TICKET-SECRET", "CSRFPreventionToken": "6A61F1E0:csrf"}),
                    )
                } else {
                    Err((401, "authentication failure".to_owned()))
                }
            }
            ("GET", "/cluster/status") => Ok(self.status.clone()),
            ("GET", "/cluster/config/nodes") => Ok(self.nodes.clone()),
            ("GET", "/cluster/config/qdevice") => Ok(json!({})),
            ("GET", "/cluster/config/join") => match &self.node_without_certificate {
                Some(name) => Err((500, format!("'/etc/pve/nodes/{name}/pve-ssl.pem' does not exist!"))),
                None => Ok(json!({})),
            },
            ("GET", "/cluster/ha/status/current") => {
                let status = format!("pve1 ({}, Sun Nov 22 15:15:58 2026)", self.lrm);
                Ok(json!([{"id": "quorum", "type": "quorum", "node": "pve1", "status": "OK", "quorate": 1},
                          {"id": "lrm:pve1", "type": "lrm", "node": "pve1", "status": status}]))
            }
            ("GET", "/access/groups") => Ok(self
                .groups
                .iter()
                .map(|(id, comment)| json!({"groupid": id, "comment": comment}))
                .collect()),
            ("POST", "/access/groups") => {
                let (id, comment) = form.strip_prefix("groupid=").unwrap().split_once("&comment=").unwrap();
                if self.groups.iter().any(|(existing_id, _)| existing_id == id) {
                    return Err((500, format!("create group failed: group '{id}' already exists")));
                }
                self.groups.push((id.to_owned(), comment.replace("%20", " ")));
                Ok(Value::Null)
            }
            ("DELETE", _) => {
                self.groups.retain(|(id, _)| path != format!("/access/groups/{id}"));
                if let Some(name) = path.strip_prefix("/cluster/config/nodes/") {
                    for list in [&mut self.nodes, &mut self.status] {
                        list.as_array_mut().unwrap().retain(|node| node["name"] != name);
                    }
                    self.node_without_certificate = None;
                }
                Ok(Value::Null)
            }
            _ => Err((501, "not implemented".to_owned())),
        }
    }
}

/// Serves the API of pve1, whose clock reads 1000 at every login. `before_request` is called with the joining node's
/// time and each request before that request is answered.
pub(super) fn serve(
    fake: &Fake,
    cluster: Cluster,
    mut before_request: impl FnMut(&mut Cluster, Duration, &Request) + Send + 'static,
) -> Arc<Mutex<Cluster>> {
    let shared = Arc::new(Mutex::new(cluster));
    let cluster = shared.clone();
    fake.on_https(move |machine, exchange| {
        let Purpose::Request { request, .. } = &exchange.purpose else { return None };
        if exchange.address.to_string() != "10.88.0.11:8006" {
            return None;
        }
        let mut cluster = cluster.lock().unwrap();
        before_request(&mut cluster, machine.clock, request);
        let (status, data) = match cluster.respond(request) {
            Ok(data) => ((200, "OK".to_owned()), data),
            Err(status) => (status, Value::Null),
        };
        let (certificate, body) = (FINGERPRINT.parse().unwrap(), json!({"data": data}).to_string());
        Some(Ok(Reply { certificate, status: Some(status), date: None, body }))
    });
    shared
}

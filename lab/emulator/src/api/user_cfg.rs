//! user.cfg: users, tokens, groups, pools, roles and ACLs, and the permissions that result from them
//! (PVE/AccessControl.pm, PVE/RPCEnvironment.pm).

use std::collections::{BTreeMap, BTreeSet};

use super::{ApiError, ApiResult, ROOT_USER, lock};
use crate::host::Host;
use crate::http::message::percent_decode;
use crate::tasks::epoch;

const PATH: &str = "/etc/pve/user.cfg";
/// The built-in roles, each with its privileges.
const BUILT_IN: &str = include_str!("roles.txt");

/// The field indices for each kind of line.
pub(super) mod field {
    pub const KIND: usize = 0;
    pub const ID: usize = 1;
    pub const USER_ENABLE: usize = 2;
    pub const USER_EXPIRE: usize = 3;
    pub const USER_FIRSTNAME: usize = 4;
    pub const USER_LASTNAME: usize = 5;
    pub const USER_EMAIL: usize = 6;
    pub const USER_COMMENT: usize = 7;
    pub const TOKEN_EXPIRE: usize = 2;
    pub const TOKEN_PRIVSEP: usize = 3;
    pub const TOKEN_COMMENT: usize = 4;
    pub const GROUP_USERS: usize = 2;
    pub const GROUP_COMMENT: usize = 3;
    pub const POOL_COMMENT: usize = 2;
    pub const POOL_GUESTS: usize = 3;
    pub const POOL_STORAGES: usize = 4;
    pub const ROLE_PRIVILEGES: usize = 2;
    pub const ACL_PROPAGATE: usize = 1;
    pub const ACL_PATH: usize = 2;
    pub const ACL_SUBJECT: usize = 3;
    pub const ACL_ROLE: usize = 4;
}

/// Roles or privileges, each with a flag for whether it propagates to subpaths.
type Grants = BTreeMap<String, bool>;

/// The parsed file. ACL entries are split so that each line has one user, group or token and one role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserCfg {
    pub(super) lines: Vec<Line>,
}

/// The fields of a line: its kind, its ID and its remaining values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line(Vec<String>);

impl Line {
    pub(super) fn new(fields: &[&str]) -> Line {
        Line(fields.iter().map(|field| (*field).to_owned()).collect())
    }

    pub(super) fn get(&self, index: usize) -> &str {
        self.0.get(index).map_or("", String::as_str)
    }

    pub(super) fn set(&mut self, index: usize, value: &str) {
        self.0.resize(self.0.len().max(index + 1), String::new());
        value.clone_into(&mut self.0[index]);
    }

    /// Returns a free-text field, percent-decoded.
    pub(super) fn text(&self, index: usize) -> String {
        percent_decode(self.get(index), false)
    }

    pub(super) fn list(&self, index: usize) -> BTreeSet<&str> {
        list(self.get(index))
    }

    /// Adds a name to a list field, or removes it.
    pub(super) fn set_membership(&mut self, index: usize, name: &str, is_member: bool) {
        let mut names = self.list(index);
        if is_member {
            names.insert(name)
        } else {
            names.remove(name)
        };
        self.set(index, &Vec::from_iter(names).join(","));
    }
}

/// Splits a parameter or field that holds a list.
pub(super) fn list(text: &str) -> BTreeSet<&str> {
    text.split([',', ';', ' ', super::sections::LIST_SEPARATOR]).filter(|name| !name.is_empty()).collect()
}

/// Percent-encodes text as PVE does to store it in a single field.
pub(super) fn encode_field(text: &str) -> String {
    let is_unreserved = |byte: u8| (b' '..=b'~').contains(&byte) && byte != b':' && byte != b'%';
    text.bytes()
        .map(|byte| if is_unreserved(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

pub(super) fn built_in_roles() -> impl Iterator<Item = (&'static str, &'static str)> {
    BUILT_IN.lines().filter_map(|line| line.split_once(':'))
}

impl UserCfg {
    pub fn load(host: &Host) -> UserCfg {
        let text = host.read_text(PATH).unwrap_or_default();
        let mut lines = Vec::new();
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            let line = Line::new(&line.split(':').collect::<Vec<_>>());
            match line.get(field::KIND) {
                "acl" => lines.extend(line.list(field::ACL_SUBJECT).into_iter().flat_map(|subject| {
                    line.list(field::ACL_ROLE)
                        .into_iter()
                        .map(|role| {
                            Line::new(&[
                                "acl",
                                line.get(field::ACL_PROPAGATE),
                                line.get(field::ACL_PATH),
                                subject,
                                role,
                            ])
                        })
                        .collect::<Vec<_>>()
                })),
                _ => lines.push(line),
            }
        }
        UserCfg { lines }
    }

    /// Modifies the file while holding its lock. Error messages are prefixed with `prefix`.
    pub(super) fn change(
        host: &Host,
        prefix: &str,
        work: impl FnOnce(&mut UserCfg) -> ApiResult,
    ) -> ApiResult {
        let result = lock::with_cluster_lock(host, "file-user_cfg", || {
            let mut cfg = UserCfg::load(host);
            let reply = work(&mut cfg)?;
            host.write(PATH, cfg.render().as_bytes(), 0o640)?;
            Ok(reply)
        });
        result.map_err(|error| error.with_prefix(prefix))
    }

    /// Renders users and their tokens first, then groups, pools, roles and ACLs, with an empty line between the blocks.
    fn render(&self) -> String {
        let kinds: [&[(&str, usize)]; 5] =
            [&[("user", 9), ("token", 5)], &[("group", 4)], &[("pool", 5)], &[("role", 3)], &[("acl", 5)]];
        let render_kinds = |kinds: &[(&str, usize)]| {
            let render_line = |line: &Line| {
                let (_, count) = kinds.iter().find(|(kind, _)| *kind == line.get(field::KIND))?;
                let text: String = (0..*count).map(|index| format!("{}:", line.get(index))).collect();
                Some((line.get(field::ID).to_owned(), text + "\n"))
            };
            self.lines
                .iter()
                .filter_map(render_line)
                .collect::<BTreeSet<_>>()
                .into_iter()
                .map(|(_, text)| text)
                .collect::<String>()
        };
        kinds.map(render_kinds).join("\n")
    }

    pub(super) fn entries(&self, kind: &str) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(move |line| line.get(field::KIND) == kind)
    }

    pub(super) fn entries_mut(&mut self, kind: &str) -> impl Iterator<Item = &mut Line> {
        self.lines.iter_mut().filter(move |line| line.get(field::KIND) == kind)
    }

    pub(super) fn find(&self, kind: &str, id: &str) -> Option<&Line> {
        self.entries(kind).find(|line| line.get(field::ID) == id)
    }

    /// Returns the line with this kind and ID, or fails if there is none.
    pub(super) fn existing(&mut self, kind: &str, id: &str) -> Result<&mut Line, ApiError> {
        self.entries_mut(kind).find(|line| line.get(field::ID) == id).ok_or_else(|| {
            match (kind, id.split_once('!')) {
                ("token", Some((user, name))) => {
                    ApiError::die(format!("no such token '{name}' for user '{user}'\n"))
                }
                ("user", _) => ApiError::die(format!("no such user ('{id}')\n")),
                _ => ApiError::die(format!("{kind} '{id}' does not exist\n")),
            }
        })
    }

    /// Adds a line, or fails if one with this kind and ID already exists.
    pub(super) fn add(&mut self, fields: &[&str]) -> Result<&mut Line, ApiError> {
        let (kind, id) = (fields[0], fields[1]);
        if self.find(kind, id).is_some() {
            return Err(ApiError::die(format!("{kind} '{id}' already exists\n")));
        }
        self.lines.push(Line::new(fields));
        self.existing(kind, id)
    }

    /// Removes a line, and every ACL entry whose field `index` equals `reference`.
    pub(super) fn remove(&mut self, kind: &str, id: &str, index: usize, reference: &str) {
        self.lines.retain(|line| {
            (line.get(field::KIND), line.get(field::ID)) != (kind, id)
                && (line.get(field::KIND), line.get(index)) != ("acl", reference)
        });
    }

    /// Returns whether a user exists but is disabled or has expired.
    pub fn is_blocked(&self, user: &str) -> bool {
        self.find("user", user).is_some() && !self.is_valid(user)
    }

    /// Returns whether a user or token exists, is enabled and has not expired.
    pub fn is_valid(&self, subject: &str) -> bool {
        let is_unexpired =
            |field: &str| field.parse::<u64>().is_ok_and(|expiry| expiry == 0 || expiry >= epoch());
        let user = subject.split('!').next().unwrap_or(subject);
        self.find("user", user).is_some_and(|line| {
            line.get(field::USER_ENABLE) == "1" && is_unexpired(line.get(field::USER_EXPIRE))
        }) && (user == subject
            || self.find("token", subject).is_some_and(|line| is_unexpired(line.get(field::TOKEN_EXPIRE))))
    }

    pub(super) fn groups_of(&self, user: &str) -> Vec<&str> {
        self.entries("group")
            .filter(|line| line.list(field::GROUP_USERS).contains(user))
            .map(|line| line.get(field::ID))
            .collect()
    }

    pub(super) fn privileges_of_role(&self, role: &str) -> Option<BTreeSet<&str>> {
        let built_in =
            built_in_roles().find(|(name, _)| *name == role).map(|(_, privileges)| list(privileges));
        built_in.or_else(|| self.find("role", role).map(|line| line.list(field::ROLE_PRIVILEGES)))
    }

    /// Returns the privileges of a user or token on a path. A token never has more privileges than its user.
    pub(super) fn privileges(&self, subject: &str, path: &str) -> Grants {
        let Some((user, _)) = subject.split_once('!') else { return self.granted(subject, path) };
        let user_privileges = self.granted(user, path);
        match self.find("token", subject).map(|line| line.get(field::TOKEN_PRIVSEP)) {
            Some("0") => user_privileges,
            _ => {
                let intersect = |(name, propagates): (String, bool)| {
                    Some((name.clone(), propagates & user_privileges.get(&name)?))
                };
                self.granted(subject, path).into_iter().filter_map(intersect).collect()
            }
        }
    }

    fn granted(&self, subject: &str, path: &str) -> Grants {
        let mut roles = self.roles(subject, path);
        for (index, prefix) in [(field::POOL_GUESTS, "/vms/"), (field::POOL_STORAGES, "/storage/")] {
            let contains_path =
                |pool: &&Line| path.strip_prefix(prefix).is_some_and(|id| pool.list(index).contains(id));
            for role in self
                .entries("pool")
                .filter(contains_path)
                .flat_map(|pool| self.roles(subject, &format!("/pool/{}", pool.get(field::ID))).into_keys())
            {
                roles.entry(role).or_insert(false);
            }
        }
        let mut privileges = Grants::new();
        for (role, propagates) in roles.iter().filter(|_| !roles.contains_key("NoAccess")) {
            for name in self.privileges_of_role(role).unwrap_or_default() {
                *privileges.entry(name.to_owned()).or_default() |= propagates;
            }
        }
        privileges
    }

    /// Returns the roles from the ACL entries closest to the path. At the same level, a user's own entries take
    /// precedence over those of the user's groups.
    fn roles(&self, subject: &str, path: &str) -> Grants {
        if subject == ROOT_USER {
            return [("Administrator".to_owned(), true)].into();
        }
        let groups: Vec<String> =
            self.groups_of(subject).into_iter().map(|group| format!("@{group}")).collect();
        let own_subject = vec![subject.to_owned()];
        let levels = std::path::Path::new(path).ancestors().filter_map(|level| level.to_str());
        let roles_by_level =
            levels.flat_map(|level| [(level, &own_subject), (level, &groups)]).map(|(level, names)| {
                let applies = |line: &&Line| {
                    line.get(field::ACL_PATH) == level
                        && names.iter().any(|name| name == line.get(field::ACL_SUBJECT))
                        && (level == path || line.get(field::ACL_PROPAGATE) == "1")
                };
                self.entries("acl")
                    .filter(applies)
                    .map(|line| (line.get(field::ACL_ROLE).to_owned(), line.get(field::ACL_PROPAGATE) == "1"))
                    .collect::<Grants>()
            });
        roles_by_level.into_iter().find(|roles| !roles.is_empty()).unwrap_or_default()
    }
}

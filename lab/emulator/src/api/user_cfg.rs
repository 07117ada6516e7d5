//! user.cfg: users, tokens, groups, pools, roles and rights, and who may do what by them (PVE/AccessControl.pm, PVE/RPCEnvironment.pm).

use std::collections::{BTreeMap, BTreeSet};

use super::{Answer, ApiError, ROOT_USER, lock};
use crate::host::Host;
use crate::http::message::percent_decode;
use crate::tasks::epoch;

const PATH: &str = "/etc/pve/user.cfg";
/// The roles that every node has, each with its privileges.
const BUILT_IN: &str = include_str!("roles.txt");

/// Where a line of each kind has its fields.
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

/// Roles or privileges, each with whether the paths below inherit it.
type Grants = BTreeMap<String, bool>;

/// The file. A right is one line for one user, group or token and one role.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserCfg {
    pub(super) lines: Vec<Line>,
}

/// The fields of a line: its kind, its name, and what follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line(Vec<String>);

impl Line {
    pub(super) fn new(fields: &[&str]) -> Line {
        Line(fields.iter().map(|field| (*field).to_owned()).collect())
    }

    pub(super) fn get(&self, at: usize) -> &str {
        self.0.get(at).map_or("", String::as_str)
    }

    pub(super) fn set(&mut self, at: usize, value: &str) {
        self.0.resize(self.0.len().max(at + 1), String::new());
        value.clone_into(&mut self.0[at]);
    }

    /// A field that people have written.
    pub(super) fn text(&self, at: usize) -> String {
        percent_decode(self.get(at), false)
    }

    pub(super) fn list(&self, at: usize) -> BTreeSet<&str> {
        list(self.get(at))
    }

    /// Puts a name into the list of a field, or takes it out.
    pub(super) fn set_listed(&mut self, at: usize, name: &str, is_wanted: bool) {
        let mut names = self.list(at);
        if is_wanted {
            names.insert(name)
        } else {
            names.remove(name)
        };
        self.set(at, &Vec::from_iter(names).join(","));
    }
}

/// A parameter or field that is a list.
pub(super) fn list(text: &str) -> BTreeSet<&str> {
    text.split([',', ';', ' ', super::sections::NEXT]).filter(|name| !name.is_empty()).collect()
}

/// Text as PVE keeps it in one field.
pub(super) fn encoded(text: &str) -> String {
    let is_plain = |byte: u8| (b' '..=b'~').contains(&byte) && byte != b':' && byte != b'%';
    text.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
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
            let line = Line::new(&Vec::from_iter(line.split(':')));
            match line.get(field::KIND) {
                "acl" => lines.extend(line.list(field::ACL_SUBJECT).into_iter().flat_map(|who| {
                    line.list(field::ACL_ROLE)
                        .into_iter()
                        .map(|role| {
                            Line::new(&[
                                "acl",
                                line.get(field::ACL_PROPAGATE),
                                line.get(field::ACL_PATH),
                                who,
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

    /// Changes the file under its lock. A refusal begins with `prefix`.
    pub(super) fn change(host: &Host, prefix: &str, work: impl FnOnce(&mut UserCfg) -> Answer) -> Answer {
        let changed = lock::with_cluster_lock(host, "file-user_cfg", || {
            let mut cfg = UserCfg::load(host);
            let reply = work(&mut cfg)?;
            host.write(PATH, cfg.render().as_bytes(), 0o640)?;
            Ok(reply)
        });
        changed.map_err(|error| error.prefixed(prefix))
    }

    /// Users and their tokens first, then groups, pools, roles, rights, a blank line between.
    fn render(&self) -> String {
        let kinds: [&[(&str, usize)]; 5] =
            [&[("user", 9), ("token", 5)], &[("group", 4)], &[("pool", 5)], &[("role", 3)], &[("acl", 5)]];
        let of = |kinds: &[(&str, usize)]| {
            let rendered = |line: &Line| {
                let (_, count) = kinds.iter().find(|(kind, _)| *kind == line.get(field::KIND))?;
                let text: String = (0..*count).map(|at| format!("{}:", line.get(at))).collect();
                Some((line.get(field::ID).to_owned(), text + "\n"))
            };
            BTreeSet::from_iter(self.lines.iter().filter_map(rendered))
                .into_iter()
                .map(|(_, text)| text)
                .collect::<String>()
        };
        kinds.map(of).join("\n")
    }

    pub(super) fn all(&self, kind: &str) -> impl Iterator<Item = &Line> {
        self.lines.iter().filter(move |line| line.get(field::KIND) == kind)
    }

    pub(super) fn all_mut(&mut self, kind: &str) -> impl Iterator<Item = &mut Line> {
        self.lines.iter_mut().filter(move |line| line.get(field::KIND) == kind)
    }

    pub(super) fn find(&self, kind: &str, id: &str) -> Option<&Line> {
        self.all(kind).find(|line| line.get(field::ID) == id)
    }

    /// A line that must be there.
    pub(super) fn known(&mut self, kind: &str, id: &str) -> Result<&mut Line, ApiError> {
        self.all_mut(kind).find(|line| line.get(field::ID) == id).ok_or_else(|| {
            match (kind, id.split_once('!')) {
                ("token", Some((user, name))) => {
                    ApiError::die(format!("no such token '{name}' for user '{user}'\n"))
                }
                ("user", _) => ApiError::die(format!("no such user ('{id}')\n")),
                _ => ApiError::die(format!("{kind} '{id}' does not exist\n")),
            }
        })
    }

    /// A line that must not be there yet.
    pub(super) fn add(&mut self, fields: &[&str]) -> Result<&mut Line, ApiError> {
        let (kind, id) = (fields[0], fields[1]);
        if self.find(kind, id).is_some() {
            return Err(ApiError::die(format!("{kind} '{id}' already exists\n")));
        }
        self.lines.push(Line::new(fields));
        self.known(kind, id)
    }

    /// Removes a line, and the rights that name it in the field `at`, as `named`.
    pub(super) fn remove(&mut self, kind: &str, id: &str, at: usize, named: &str) {
        self.lines.retain(|line| {
            (line.get(field::KIND), line.get(field::ID)) != (kind, id)
                && (line.get(field::KIND), line.get(at)) != ("acl", named)
        });
    }

    /// Whether a user is there, but switched off or expired.
    pub fn is_blocked(&self, user: &str) -> bool {
        self.find("user", user).is_some() && !self.is_valid(user)
    }

    /// Whether a user or token is there, switched on, and not expired.
    pub fn is_valid(&self, who: &str) -> bool {
        let is_in_time = |field: &str| field.parse::<u64>().is_ok_and(|end| end == 0 || end >= epoch());
        let user = who.split('!').next().unwrap_or(who);
        self.find("user", user).is_some_and(|line| {
            line.get(field::USER_ENABLE) == "1" && is_in_time(line.get(field::USER_EXPIRE))
        }) && (user == who
            || self.find("token", who).is_some_and(|line| is_in_time(line.get(field::TOKEN_EXPIRE))))
    }

    pub(super) fn groups_of(&self, user: &str) -> Vec<&str> {
        self.all("group")
            .filter(|line| line.list(field::GROUP_USERS).contains(user))
            .map(|line| line.get(field::ID))
            .collect()
    }

    pub(super) fn privileges_of_role(&self, role: &str) -> Option<BTreeSet<&str>> {
        let built_in =
            built_in_roles().find(|(name, _)| *name == role).map(|(_, privileges)| list(privileges));
        built_in.or_else(|| self.find("role", role).map(|line| line.list(field::ROLE_PRIVILEGES)))
    }

    /// What a user or token may do on a path. A token never has more than its user.
    pub(super) fn privileges(&self, who: &str, path: &str) -> Grants {
        let Some((user, _)) = who.split_once('!') else { return self.granted(who, path) };
        let of_user = self.granted(user, path);
        match self.find("token", who).map(|line| line.get(field::TOKEN_PRIVSEP)) {
            Some("0") => of_user,
            _ => {
                let shared = |(name, propagates): (String, bool)| {
                    Some((name.clone(), propagates & of_user.get(&name)?))
                };
                self.granted(who, path).into_iter().filter_map(shared).collect()
            }
        }
    }

    fn granted(&self, who: &str, path: &str) -> Grants {
        let mut roles = self.roles(who, path);
        for (at, below) in [(field::POOL_GUESTS, "/vms/"), (field::POOL_STORAGES, "/storage/")] {
            let has_it = |pool: &&Line| path.strip_prefix(below).is_some_and(|id| pool.list(at).contains(id));
            for role in self
                .all("pool")
                .filter(has_it)
                .flat_map(|pool| self.roles(who, &format!("/pool/{}", pool.get(field::ID))).into_keys())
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

    /// The rights nearest to the path count, and there a user's own go before those of its groups.
    fn roles(&self, who: &str, path: &str) -> Grants {
        if who == ROOT_USER {
            return [("Administrator".to_owned(), true)].into();
        }
        let groups: Vec<String> = self.groups_of(who).into_iter().map(|group| format!("@{group}")).collect();
        let own = vec![who.to_owned()];
        let levels = std::path::Path::new(path).ancestors().filter_map(|level| level.to_str());
        let found = levels.flat_map(|level| [(level, &own), (level, &groups)]).map(|(level, names)| {
            let counts = |line: &&Line| {
                line.get(field::ACL_PATH) == level
                    && names.iter().any(|name| name == line.get(field::ACL_SUBJECT))
                    && (level == path || line.get(field::ACL_PROPAGATE) == "1")
            };
            self.all("acl")
                .filter(counts)
                .map(|line| (line.get(field::ACL_ROLE).to_owned(), line.get(field::ACL_PROPAGATE) == "1"))
                .collect::<Grants>()
        });
        found.into_iter().find(|roles| !roles.is_empty()).unwrap_or_default()
    }
}

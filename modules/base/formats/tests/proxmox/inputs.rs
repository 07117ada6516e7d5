//! Generates Proxmox VE's files as they look after someone has edited them by hand.

/// The building blocks of each file. In a block, `{a|b}` is a choice, `~` a list separator, `§` a boolean, `^` a
/// tilde, and a line that begins with `?` is optional.
pub const FILES: [(&str, &[&str]); 22] = [
    (
        "storage.cfg",
        &[
            "dir: {local|usb|a.b|x|1st|end-}\n\tpath {/var/lib/vz|/mnt/usb}\n?\tcontent {images~rootdir|images|images # all}\n?\tnodes pve1~pve2\n?\tshared §\n?\tdisable §",
            "nfs: {nas|usb}\n\tserver 10.0.0.9\n\texport /a\n\tpath /mnt/nas\n?\tnodes {pve2~pve3|pve1 # only|~pve1~}\n?\tdisable §",
            "zfspool: {tank|local}\n\tpool tank\n?\tcontent rootdir~images\n?\tnodes pve3",
        ],
    ),
    (
        "ha/resources.cfg",
        &[
            "{vm|ct}: {100|101|7|0100|x1}\n?\tstate {started|stopped|enabled|ignored}\n?\tfailback §\n?\tmax_restart {2|3}\n?\tcomment {a: b|50 %|#1}",
        ],
    ),
    (
        "ha/rules.cfg",
        &[
            "node-affinity: {near|far|x|a.b}\n\tnodes pve1:2~pve2\n\tresources vm:100~ct:101\n?\tstrict §\n?\tdisable §\n?\tcomment {a%3A b|f%C3%BCr}",
            "resource-affinity: {apart|near}\n\taffinity {negative|positive}\n\tresources vm:102~vm:103\n?\tdisable §",
        ],
    ),
    ("ha/groups.cfg", &["group: {san|any|x}\n\tnodes {pve1:2~pve2|pve3}\n?\trestricted §\n?\tnofailback §"]),
    (
        "replication.cfg",
        &[
            "local: {100-0|100-1|101-0|0100-00|99-0|100}\n\ttarget {pve2|pve3}\n?\tsource pve1\n?\tschedule {*/5|mon 2:00}\n?\tdisable §\n?\tremove_job full",
        ],
    ),
    (
        "jobs.cfg",
        &[
            "vzdump: {daily|weekly|x|a:b}\n\tschedule {21:00|sat 02:00}\n?\tenabled §\n?\tall §\n?\t{vmid 100~101|pool web|exclude 102~103}\n?\tnode pve2\n?\tstorage {nas|local}\n?\trepeat-missed §",
        ],
    ),
    (
        "mapping/pci.cfg",
        &[
            "{gpu|nic|x|a.b}\n\tmap {id=10de:2204,node=pve1|node=pve2,id=10de:2204},path=0000:01:00.0\n?\tmap id=10de:2204,{|,| }node=pve3,path=0000:02:00.0\n?\tlive-migration-capable §",
        ],
    ),
    ("domains.cfg", &["pam: pam\n?\tcomment Linux\n?\ttfa type=oath", "pve: pve\n?\ttfa type=oath"]),
    ("sdn/zones.cfg", &["vxlan: {vx|vy|x}\n\tpeers 10.0.0.1~10.0.0.2\n?\tnodes pve1~pve2"]),
    (
        "datacenter.cfg",
        &[
            "?migration: {secure|type=insecure}{|,network=10.0.1.0/24|, network=10.0.2.0/24|,,network=10.0.3.0/24}\n?ha: shutdown_policy={migrate|freeze}\n?keyboard: de",
        ],
    ),
    (
        "qemu-server/100.conf",
        &[
            "{[PENDING]|[pending]|[pve:pending]|[before]|[a]|[special:cloudinit]|[special:other]|[two words]|#note}\n?name: {web|db}\n?onboot: §\n?template: §\n?lock: {backup|migrate}\n\
         ?memory: {1024|current=2048}\n?startup: {2|order=3,up=30|down=60,,1}\n?{scsi0|virtio1}: {nas:100/a.raw|file=tank:vm-100-disk-0|backup=0,volume=tank:vm-100-disk-1}{|,size=4G|,size=1GiB|,replicate=no|, size=8G|,size=}\n\
         ?{ide2|cdrom}: {local:iso/a.iso|none},media=cdrom\n?net0: virtio=BC:24:11:00:00:01,bridge={vmbr0|vmbr1}{|,firewall=1|,firewall=Yes|,bridge=x}\n?unused0: old:vm-100-disk-9",
        ],
    ),
    (
        "lxc/100.conf",
        &[
            "{[pve:pending]|[PVE:Pending]|[PENDING]|[before]|[a]|[special:cloudinit]|#note}\n?hostname: {web|db}\n?onboot: §\n?template: §\n?lock: {backup|migrate}\n?memory: {1024|2048}\n\
         ?startup: {2|order=3,up=30|up=x}\n?{rootfs: |mp0: mp=/a,}{tank:subvol-100-disk-0|volume=nas:100/a.raw}{|,size=4G|,replicate=off}\n\
         ?net0: name=eth0,bridge={vmbr0|vmbr1}{|,firewall=on}\n?lxc.idmap{:| =|=} u 0 {100000|200000} 65536",
        ],
    ),
    (
        "ceph.conf",
        &[
            "[{global|global|global|mon.pve1|Global| global }]{|| # ours|;x}\n?\t{mon_host|mon host|mon  host|mon-host}{ = |=}{10.0.0.1 10.0.0.2|10.0.0.1\\;10.0.0.2|10.0.0.1;10.0.0.2|[v2:10.0.0.1:3300/0,v1:10.0.0.1:6789/0]|10.0.0.1, \\\r|}\n\
             ?\tpublic{_| |\t|__}network = {10.0.0.0/24|\"10.0.0.0/24, 10.1.0.0/24\"|' fd00::/64 '|10.0.0.0/24 \\}{| # old: 10.9.0.0/24 \\}",
            "[mon.{pve1|pve2}]\n?\t{public_addr|public addr|Public_Addr} = {10.0.0.1|10.0.0.1:6789|\"10.0.0.2\"}{| ; first}\n?\thost = pve1",
        ],
    ),
    ("firewall/cluster.fw", FIREWALL),
    ("nodes/pve1/host.fw", FIREWALL),
    ("firewall/100.fw", FIREWALL),
    (
        "vzdump.cron",
        &[
            "?PATH=\"/usr/sbin:/usr/bin\"\n{0 2|30  1|*/5 *} * * {6|*|mon,fri} root {vzdump|vzdump|#vzdump|/usr/bin/vzdump}{| 100| 100 101| 100,101}{| --all| --all 1| -all=0| --pool web| --pool='a b'| --vmid 100}\
             {| --storage nas| -storage \"nas\"| --stor nas| --Storage=nas}{| --quiet 1 102| --quiet}{| --exclude 103 --exclude 104| --exclude 103,104}\
             {| --notes-template 'a --node b'| --notes-template -x| --notes-template it\\'s\\ #1}{| --node pve1| --node pve1 --node pve2}",
        ],
    ),
    (
        "user.cfg",
        &[
            "user:{ann@pve|ann@pve| root@pam |bob|a b@pve}:§:{0|0||99|never}::::{|ours}::\n?token:{ann@pve|root@pam}!{api|api|1}:{0||99|x}:§::\n\
             ?group:{ops|ops|o p}:{|ann@pve~root@pam|bob}:{|on call}:\n?pool:{web|db|web/a|w b}::{100~101|0101~x|}::\n?role:{own|o n}:{VM.Audit~Sys.Audit|VM.Backup|}:\n\
             ?acl:§:{/|/vms/|vms//100|/vms,/nodes|}:{ann@pve~@ops|ann@pve!api|bob}:{own|PVEAuditor~own|NoAccess}:",
        ],
    ),
    (
        "versions",
        &[
            "{|||0:|1:}{9.2|9.10|9.02|9}{|.0|.6|^rc1|^^|+b1|a|.a}{||-1|-0|-pve1|-1^bpo12+1|-1-2} {|||1:}{9.2|9.2|9.10|9}{|.0|.6|^rc1|^|+b1|a}{||-1|-10|-pve1}",
        ],
    ),
    ("list", &["{|~}pve1{|~pve2|~~pve2:1}{|~|\r}"]),
    ("boolean", &["§"]),
    (
        "property string",
        &[
            "{|,| ,}{a|file=a|file=a=b|=a|a,b}{|,size=1|,size=| ,size=1|, size=1|,size=1,size=2|;size=1}{|,on=1|,on=Yes|,on=off}{|,|, }",
        ],
    ),
];

const FIREWALL: &[&str] = &[
    "{[OPTIONS]|[OPTIONS]|[options]|[OPTIONS] # ours}\n?{enable|Enable}: {1|1|0|01|yes|1 # on}\n?ebtables: §\n?policy_in: {ACCEPT|drop|REJECT|ALLOW}",
    "{[ALIASES]|[aliases]}\n?{office|Office|nas} {10.0.0.1|10.0.0.0/24|fd00::1|nowhere}{| # ours}",
    "[{IPSET|ipset} {nodes|Nodes|x|a b}]{| # ours}\n?{|!|! }{10.0.0.1|10.1.0.0/24|dc/office}{| # ours}",
    "{[RULES]|[RULES]|[rules]|[RULES] # ours|[other]|[group web]|[GROUP Web] # ours|[group 1]}\n?|IN DROP -i net0\n?GROUP web{| -i net0| -p tcp}\n\
     {IN|in|OUT} {ACCEPT|DROP|Ceph(ACCEPT)}{| -p udp| --proto tcp| --p udp| -p  udp}{| -dport 5405:5412| --dport 22| -port 22}{| -source 10.0.0.0/24| --dest 10.0.0.9}{| -log nolog| -log all}{| # -p tcp}",
];

/// A seeded generator (SplitMix64), so that a seed always gives the same files.
pub struct Editor(pub u64);

impl Editor {
    /// Returns the text of one of the [`FILES`].
    pub fn file(&mut self, name: &str, blocks: &[&str]) -> String {
        if !name.contains('.') {
            return self.expand(blocks[0]);
        }
        let rarity = self.pick(&[8, 20, 60]);
        let mut lines = Vec::new();
        for index in 0..=self.below(3) {
            let has_no_heading = index == 0 && name.ends_with("100.conf");
            for template in self.pick(blocks).lines().skip(has_no_heading.into()).chain([""]) {
                if template.starts_with('?') && self.below(2) == 0 {
                    continue;
                }
                for _ in 0..if self.below(rarity) == 0 { 2 } else { 1 } {
                    let line = self.expand(template.trim_start_matches('?'));
                    lines.push(if self.below(rarity / 4) == 0 { self.alter(&line) } else { line });
                }
            }
        }
        let text = lines.join(if self.below(15) == 0 { "\r\n" } else { "\n" });
        match self.below(20) {
            0 => format!("\u{feff}{text}"),
            1..5 => text.trim_end().to_owned(),
            _ => text,
        }
    }

    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed >> 33) as usize % limit
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    fn expand(&mut self, template: &str) -> String {
        if let Some((before, rest)) = template.split_once('{') {
            let (choices, after) = rest.split_once('}').expect("a choice is closed");
            let choice = self.pick(&choices.split('|').collect::<Vec<_>>());
            return self.expand(&format!("{before}{choice}{after}"));
        }
        let separator = self.pick(&[",", ",", ";", " ", ", ", "\t", " ; "]);
        let boolean = self.pick(&["1", "1", "0", "0", "", "yes", "No", "on", "off", "TRUE", "false", "2"]);
        template.replace('~', separator).replace('§', boolean).replace('^', "~")
    }

    fn alter(&mut self, line: &str) -> String {
        let space = self.pick(&[" ", "\t", "    ", " \t"]);
        match self.below(14) {
            0 => line.replacen('\t', space, 1),
            1 => line.replacen(' ', space, 1),
            2 => format!("{line}{space}"),
            3 => format!("{space}{line}"),
            4 => format!("{line}\r"),
            5 => format!("#{line}"),
            6 => format!("{}# note: für\n{line}", self.pick(&["", space])),
            7 => format!("{}\n{line}", self.pick(&["", space, "0"])),
            8 => line.trim_start().to_owned(),
            9 => line.split(' ').next().unwrap_or_default().to_owned() + self.pick(&["", space]),
            10 => line.replacen(": ", self.pick(&[":", " : ", ":\t"]), 1),
            11 => line
                .split_once(':')
                .filter(|_| !line.starts_with('\t'))
                .map_or(line.to_owned(), |(kind, rest)| format!("{}:{rest}", kind.to_uppercase())),
            12 => format!("{line}\n{space}"),
            _ if line.is_empty() => "# no empty line".to_owned(),
            _ => line.to_owned(),
        }
    }
}

/// Returns `count` texts for each of the [`FILES`], each with the name of its file.
pub fn generate(count: usize) -> Vec<(&'static str, String)> {
    let mut editor = Editor(1);
    let files = std::iter::repeat_n(FILES, count).flatten();
    files.map(|(name, blocks)| (name, editor.file(name, blocks))).collect()
}

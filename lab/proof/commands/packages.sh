# Package and monitoring commands. Runs on a monitoring host where apt can install postfix and putty-tools.
cd "$(mktemp -d)"

typed 'journalctl -u prometheus-alertmanager'; says prometheus-alertmanager.service
typed 'journalctl -u prometheus -u prometheus-alertmanager'; says ' prometheus.service'
printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/node_exporter.service
systemctl enable --quiet --now node_exporter
typed 'systemctl disable --now node_exporter'; [ "$(systemctl is-active node_exporter)" = inactive ]

typed 'apt-get update'
typed 'apt-cache policy ceph-osd'
typed 'apt-get --simulate install {}' {}=postfix; says '^Inst postfix'
typed 'apt-get --simulate dist-upgrade'; says upgraded
apt-mark hold corosync
typed 'apt-mark showhold'; says corosync
typed 'apt-mark unhold PACKAGE' PACKAGE=corosync; [ -z "$(apt-mark showhold)" ]
typed 'dpkg --configure -a'
export answer=y
typed 'apt-get -f install'
typed 'apt-get dist-upgrade'
typed 'apt-get autoremove --purge'
typed 'apt install postfix'; [ -x /usr/sbin/sendmail ]
typed 'apt-get install {}' {}=putty-tools
typed 'apt-get clean'

puttygen -q -t ed25519 --new-passphrase /dev/null -o key.ppk
typed 'puttygen {} -O private-openssh -o {}.openssh' {}=key.ppk {}=key.ppk; ssh-keygen -y -f key.ppk.openssh >/dev/null

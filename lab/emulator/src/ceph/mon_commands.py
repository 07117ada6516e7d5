"""Sends the JSON list of commands on stdin to the Ceph monitors, and prints [status, output, message] for each."""

import json
import sys

import rados

timeouts = {"client_mount_timeout": "5", "rados_mon_op_timeout": "5", "rados_osd_op_timeout": "5"}
try:
    cluster = rados.Rados(conffile="/etc/pve/ceph.conf", name="client.admin", conf=timeouts)
    cluster.connect()
except rados.Error as error:
    sys.stdout.write(json.dumps({"errno": abs(error.errno or 255)}))
    sys.exit()
replies = []
for command in json.load(sys.stdin):
    status, output, message = cluster.mon_command(json.dumps(command), b"")
    replies.append([abs(status), output.decode(errors="replace"), message])
sys.stdout.write(json.dumps(replies))
cluster.shutdown()

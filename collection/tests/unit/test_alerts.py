# SPDX-License-Identifier: GPL-3.0-or-later
"""Tests, using Debian's promtool, that each condition an earlier release alerted on still raises one alert.

Build b4dcb61 had its own rules and also loaded those of the package ceph-prometheus-alerts (16.2.15 in Debian
12, 18.2.7 in Debian 13). The tables below are keyed by the alert names used in that build.
"""

import json
import re
import subprocess
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from debian_programs import program

RULES = Path(__file__).resolve().parents[2] / "roles/monitoring/files"
DAY = 86400
# The minutes until a forecast can fire: a day of samples, and then the delay of the alert.
FORECAST = 24 * 60 + 40
NODES = ("pve1", "pve2", "pve3")
# Maps each series to a constant value, or to one value per minute in promtool's notation.
Series = dict[str, float | str]


class Case(NamedTuple):
    """The series that differ from a healthy cluster, and all expected alerts as `NAME` or `NAME@NODE`."""

    series: Series
    fires: str
    minutes: int = 6


def on(node: str, metric: str, **labels: str) -> str:
    """Return the name of a series from a node's exporter."""
    extra_labels = "".join(f', {label}="{value}"' for label, value in labels.items())
    return f'{metric}{{job="sddc_pve", cluster="c", node="{node}", instance="{node}:9100"{extra_labels}}}'


def health(*names: str, severity: str = "HEALTH_WARN") -> Series:
    checks: Series = {f'ceph_health_detail{{name="{name}", severity="{severity}"}}': 1 for name in names}
    return checks | {"ceph_health_status": 2 if severity == "HEALTH_ERR" else 1}


def check(node: str, name: str, severity: str = "error") -> Series:
    return {on(node, "sddc_pve_check_failed", check=name, severity=severity): 1}


def certificate(file: str, days: int) -> Series:
    expiry = on("pve1", "sddc_pve_certificate_end_timestamp_seconds", file=file)
    return {expiry: days * DAY} | check("pve1", "certificates", "warning")


def cut(*pairs: tuple[str, str]) -> Series:
    """Return series in which link 1 is down between these pairs of nodes, as reported by both ends."""
    ends = [*pairs, *(pair[::-1] for pair in pairs)]
    return {
        on(node, "sddc_pve_link_up", peer=peer, link=link): int(link == "0" or (node, peer) not in ends)
        for node in NODES
        for peer in NODES
        for link in "01"
        if node != peer
    }


def packets(device: str, loss_kind: str, per_minute: int) -> Series:
    """Return packet counters for a device that receives 1000 packets per second."""
    increments = {"receive_packets": 60000, "transmit_packets": 0, f"transmit_{loss_kind}": 0}
    increments[f"receive_{loss_kind}"] = per_minute
    return {
        on("pve1", f"node_network_{n}_total", device=device): f"0+{step}x70" for n, step in increments.items()
    }


def mtus(device: str, *sizes: int) -> Series:
    return {
        on(node, f"node_network_{metric}", device=device): value
        for node, size in zip(NODES, sizes, strict=True)
        for metric, value in (("mtu_bytes", size), ("up", 1))
    }


def monitors(*states: int) -> Series:
    return {f'ceph_mon_quorum_status{{ceph_daemon="mon.pve{n}"}}': up for n, up in enumerate(states, 1)}


def osds(metric: str, *values: float | str) -> Series:
    return {f'ceph_osd_{metric}{{ceph_daemon="osd.{n}"}}': value for n, value in enumerate(values)}


def pool(**metrics: float | str) -> Series:
    series: Series = {f'ceph_{metric}{{pool_id="1"}}': value for metric, value in metrics.items()}
    return series | {'ceph_pool_metadata{pool_id="1", name="vms"}': 1}


def root(free: float | str) -> Series:
    sizes = {"avail": free, "free": free, "size": 10000}
    return {
        on("pve1", f"node_filesystem_{name}_bytes", device="/dev/sda", mountpoint="/"): value
        for name, value in sizes.items()
    }


def votes(*present: int) -> Series:
    return {on(node, "sddc_pve_votes_present"): n for node, n in zip(NODES, present, strict=True)}


UNPROTECTED: Series = {on(node, "sddc_pve_unprotected", finding=node, hint="repair"): 1 for node in NODES}
MANAGER = 'up{job="ceph", instance="pve1:9283"}'
STANDBY = 'up{job="ceph", instance="pve2:9283"}'
HEALTHY: Series = {
    MANAGER: 1,
    "ceph_health_status": 0,
    'ceph_mgr_status{ceph_daemon="mgr.pve1"}': 1,
    **osds("up", 1, 1, 1),
    **{f'ceph_osd_metadata{{ceph_daemon="osd.{n}", hostname="{node}"}}': 1 for n, node in enumerate(NODES)},
    **votes(3, 3, 3),
    **{on(node, "sddc_pve_votes_needed"): 2 for node in NODES},
    **{on(node, "up"): 1 for node in NODES},
    **{on(node, "sddc_pve_last_look_timestamp_seconds"): f"0+60x{FORECAST}" for node in NODES},
}
PEER_OFFLINE: Series = {on("pve1", "sddc_pve_peer_online", peer="pve2"): 0}
NODE_OFF = PEER_OFFLINE | {on("pve2", "up"): 0} | osds("up", 1, 0, 1) | health("OSD_DOWN", "OSD_HOST_DOWN")

# Ceph health checks that have a dedicated alert, which keeps its former name.
DEDICATED = {
    "CephDaemonCrash": "RECENT_CRASH",
    "CephDeviceFailurePredicted": "DEVICE_HEALTH",
    "CephFilesystemDamaged": "MDS_DAMAGE",
    "CephFilesystemDegraded": "FS_DEGRADED",
    "CephFilesystemOffline": "MDS_ALL_DOWN",
    "CephFilesystemReadOnly": "MDS_HEALTH_READ_ONLY",
    "CephMonClockSkew": "MON_CLOCK_SKEW",
    "CephMonDiskspaceCritical": "MON_DISK_CRIT",
    "CephMonDiskspaceLow": "MON_DISK_LOW",
    "CephObjectMissing": "OBJECT_UNFOUND",
    "CephOSDBackfillFull": "OSD_BACKFILLFULL",
    "CephOSDFull": "OSD_FULL",
    "CephOSDNearFull": "OSD_NEARFULL",
    "CephOSDReadErrors": "BLUESTORE_SPURIOUS_READ_ERRORS",
    "CephOSDTimeoutsClusterNetwork": "OSD_SLOW_PING_TIME_BACK",
    "CephOSDTimeoutsPublicNetwork": "OSD_SLOW_PING_TIME_FRONT",
    "CephOSDTooManyRepairs": "OSD_TOO_MANY_REPAIRS",
    "CephPGsDamaged": "PG_DAMAGED",
    "CephPGUnavilableBlockingIO": "PG_AVAILABILITY",
    "CephPoolFull": "POOL_FULL",
    "CephPoolNearFull": "POOL_NEAR_FULL",
    "CephSlowOps": "SLOW_OPS",
}
# Ceph health checks that CephHealthWarning reports.
MERGED = {
    "CephDeviceFailurePredictionTooHigh": "DEVICE_HEALTH_TOOMANY",
    "CephDeviceFailureRelocationIncomplete": "DEVICE_HEALTH_IN_USE",
    "CephFilesystemFailureNoStandby": "FS_WITH_FAILED_MDS",
    "CephFilesystemInsufficientStandby": "MDS_INSUFFICIENT_STANDBY",
    "CephFilesystemMDSRanksLow": "MDS_UP_LESS_THAN_MAX",
    "CephMgrModuleCrash": "RECENT_MGR_MODULE_CRASH",
    "CephOSDInternalDiskSizeMismatch": "BLUESTORE_DISK_SIZE_MISMATCH",
    "CephPGBackfillAtRisk": "PG_BACKFILL_FULL",
    "CephPGsHighPerOSD": "TOO_MANY_PGS",
    "CephPoolBackfillFull": "POOL_BACKFILLFULL",
}
# The following alerts have no test case, because their conditions cannot occur here:
# - CephadmDaemonFailed, CephadmPaused, CephadmUpgradeFailed and the six Hardware*Error alerts are cephadm
#   health checks, and Proxmox VE does not use cephadm. CephHealthWarning and CephHealthError cover any check.
# - The 14 NVMeoF* alerts read a gateway's exporter, and the four CephRBDMirror* alerts read ceph-exporter.
#   No release has scraped either.
FORMER = {
    **{name: Case(health(code), name) for name, code in DEDICATED.items()},
    **{name: Case(health(code), "CephHealthWarning", 16) for name, code in MERGED.items()},
    "PveNodeMissing": Case(PEER_OFFLINE, "PveNodeMissing@pve2"),
    "PveNoQuorum": Case(votes(1, 1, 1), "PveNoQuorum@pve1 PveNoQuorum@pve2 PveNoQuorum@pve3"),
    "PveNoQuorum, one node": Case(PEER_OFFLINE | votes(2, 1, 2), "PveNodeMissing@pve2"),
    "PveLinkDown, a NIC": Case(cut(("pve1", "pve3"), ("pve2", "pve3")), "PveLinkDown@pve3"),
    "PveLinkDown, a path": Case(cut(("pve1", "pve2")), "PveLinkDown@pve1 PveLinkDown@pve2"),
    "PveLinkDown, a switch": Case(
        cut(("pve1", "pve2"), ("pve1", "pve3"), ("pve2", "pve3")),
        "PveLinkDown@pve1 PveLinkDown@pve2 PveLinkDown@pve3",
    ),
    "PveNodeSilent": Case({on("pve2", "sddc_pve_last_look_timestamp_seconds"): -300}, "PveNodeSilent@pve2"),
    "PveCertificateEnds": Case(certificate("pve-ssl.pem", 11), "PveCertificateEnds@pve1"),
    "PveCertificateEnds, uploaded": Case(certificate("pveproxy-ssl.pem", 13), "PveCertificateEnds@pve1"),
    "PveFilesDown": Case(check("pve2", "in-cluster"), "PveFilesDown@pve2"),
    "PveCheckFailed": Case(check("pve2", "services-enabled"), "PveCheckFailed@pve2"),
    "PveCheckFailed, replication": Case(check("pve2", "replication-fresh"), "PveCheckFailed@pve2"),
    "PveCheckFailed, ZFS": Case(check("pve2", "zfs-pools", "warning"), "PveCheckFailed@pve2"),
    "PveZfsPoolSuspended": Case(
        check("pve2", "zfs-pools", "warning") | {on("pve2", "sddc_pve_zfs_pool_suspended", pool="tank"): 1},
        "PveZfsPoolSuspended@pve2",
    ),
    "PveGuestsUnprotected": Case(UNPROTECTED, "PveGuestsUnprotected", 62),
    "PveGuestsUnprotected, briefly": Case(UNPROTECTED, "", 58),
    "PveCheckFailed, one link": Case(check("pve2", "ha-networks", "warning"), "PveCheckFailed@pve2"),
    "PveCheckFailed, certificate": Case(certificate("pveproxy-ssl.pem", 20), "PveCheckFailed@pve1"),
    "CephHealthError": Case(health("MGR_MODULE_ERROR", severity="HEALTH_ERR"), "CephHealthError", 11),
    "CephHealthError, bare": Case({"ceph_health_status": 2}, "CephHealthError", 11),
    "CephHealthWarning": Case(health("OSDMAP_FLAGS"), "CephHealthWarning", 16),
    "CephHealthWarning, bare": Case({"ceph_health_status": 1}, "CephHealthWarning", 16),
    "CephMonDown": Case(health("MON_DOWN") | monitors(1, 1, 1, 1, 0), "CephMonDown"),
    "CephMonDownQuorumAtRisk": Case(health("MON_DOWN") | monitors(1, 1, 0), "CephMonDownQuorumAtRisk"),
    "CephOSDDown": Case(health("OSD_DOWN") | osds("up", 0), "CephOSDDown@pve1"),
    "CephOSDDownHigh": Case(osds("up", 0, 0), "CephOSDDown@pve1 CephOSDDown@pve2 CephOSDDownHigh"),
    "CephOSDHostDown": Case(health("OSD_DOWN", "OSD_HOST_DOWN") | osds("up", 0), "CephOSDDown@pve1", 16),
    "CephOSDHostDown, node off": Case(NODE_OFF, "PveNodeMissing@pve2", 16),
    "CephOSDFlapping": Case(osds("up", " ".join("10" * 5)), "CephOSDFlapping@pve1"),
    "CephPGImbalance": Case(osds("numpg", 100, 100, 40), "CephPGImbalance@pve3"),
    "CephPGsInactive": Case(pool(pg_total=32, pg_active=30, pg_clean=30), "CephPGsInactive", 16),
    "CephPGsUnclean": Case(pool(pg_total=32, pg_active=32, pg_clean=30), "CephPGsUnclean", 16),
    "CephPGsUnclean, degraded": Case(
        pool(pg_total=32, pg_active=32, pg_clean=30) | health("PG_DEGRADED"), "CephHealthWarning", 61
    ),
    "CephPGsDamaged, by a scrub": Case(health("OSD_SCRUB_ERRORS", severity="HEALTH_ERR"), "CephPGsDamaged"),
    "CephPGRecoveryAtRisk": Case(health("PG_RECOVERY_FULL", severity="HEALTH_ERR"), "CephHealthError", 11),
    "CephPGRecoveryAtRisk, disk down": Case(
        health("PG_RECOVERY_FULL", severity="HEALTH_ERR") | osds("up", 0),
        "CephHealthError CephOSDDown@pve1",
        11,
    ),
    "CephPGNotScrubbed": Case(health("PG_NOT_SCRUBBED"), "CephPGNotScrubbed", 61),
    "CephPGNotDeepScrubbed": Case(health("PG_NOT_DEEP_SCRUBBED"), "CephPGNotDeepScrubbed", 61),
    "CephPoolGrowthWarning": Case(
        pool(pool_percent_used="0.5+0.0001x1500"), "CephPoolGrowthWarning", FORECAST
    ),
    "CephSlowOps, counted": Case({"ceph_healthcheck_slow_ops": 3}, "CephSlowOps"),
    "CephDaemonSlowOps": Case(
        {'ceph_daemon_health_metrics{type="SLOW_OPS", ceph_daemon="osd.0"}': 3}, "CephDaemonSlowOps"
    ),
    "CephMgrPrometheusModuleInactive": Case(
        {MANAGER: 0, "ceph_health_status": "_"}, "CephMgrPrometheusModuleInactive"
    ),
    "CephMgrPrometheusModuleInactive, standby": Case({STANDBY: 0}, "CephMgrPrometheusModuleInactive@pve2"),
    "PrometheusJobMissing": Case({MANAGER: "_", "ceph_health_status": "_"}, "PrometheusJobMissing"),
    "CephNodeRootFilesystemFull": Case(root("400-1x70"), "PveRootFull@pve1", 33),
    "CephNodeDiskspaceWarning": Case(root("5000-1x1500"), "CephNodeDiskspaceWarning@pve1", FORECAST),
    "CephNodeNetworkPacketDrops": Case(packets("eno1", "drop", 660), "CephNodeNetworkPacketDrops@pve1"),
    "CephNodeNetworkPacketErrors": Case(packets("eno1", "errs", 7), "CephNodeNetworkPacketErrors@pve1"),
    "CephNodeInconsistentMTU": Case(mtus("eno1", 9000, 9000, 1500), "CephNodeInconsistentMTU@pve3"),
    "CephNodeNetworkBondDegraded": Case(
        {on("pve1", "node_bonding_slaves"): 2, on("pve1", "node_bonding_active"): 1}, "PveBondDegraded@pve1"
    ),
}
# Conditions that are harmless, or that are only a consequence of another problem.
QUIET = {
    "healthy": Case(pool(pg_total=32, pg_active=32, pg_clean=32, pool_percent_used=0.5) | root(5000), "", 33),
    "a day without growth": Case(pool(pool_percent_used=0.5) | root(5000), "", FORECAST),
    "an upload to a new node": Case(root("5000x9 4800x60"), "", 60),
    "a first guest in a new pool": Case(pool(pool_percent_used="0x9 0.02x60"), "", 60),
    "a standby that Ceph lists": Case({STANDBY: 0, 'ceph_mgr_status{ceph_daemon="mgr.pve2"}': 0}, ""),
    "disks of two sizes": Case(osds("numpg", 100, 100, 25) | osds("stat_bytes", 4, 4, 1), ""),
    "a disk that restarts": Case(osds("up", "1 1 0 1x10"), ""),
    "guest interfaces": Case(packets("tap100i0", "drop", 6000) | mtus("fwbr100i0", 9000, 9000, 1500), ""),
    "a few drops": Case(packets("eno1", "drop", 500), ""),
    "a certificate that Proxmox VE renews tonight": Case(certificate("pve-ssl.pem", 13), ""),
    "a powered-off node": Case(
        NODE_OFF | {STANDBY: 0, "ceph_healthcheck_slow_ops": 3} | pool(pg_total=32, pg_active=32, pg_clean=0),
        "PveNodeMissing@pve2",
        16,
    ),
    "a counter and its health check": Case(
        health("PG_AVAILABILITY") | pool(pg_total=32, pg_active=30, pg_clean=30), "CephPGUnavilableBlockingIO"
    ),
    "both health checks of a scrub": Case(
        health("PG_DAMAGED", "OSD_SCRUB_ERRORS", severity="HEALTH_ERR"), "CephPGsDamaged", 11
    ),
}
# The absence of pve2 is accepted with node-off:pve2.
SPARE_OFF = PEER_OFFLINE | {on("pve2", "up"): 0, on("pve1", "sddc_pve_absence_accepted", peer="pve2"): 1}
ACCEPTED = {
    "an accepted node is off": Case(SPARE_OFF, "", 16),
    "a second node is off": Case(
        SPARE_OFF | {on("pve1", "sddc_pve_peer_online", peer="pve3"): 0}, "PveNodeMissing@pve3"
    ),
    "HA fails while an accepted node is off": Case(
        SPARE_OFF | check("pve1", "ha-manager"), "PveCheckFailed@pve1"
    ),
    "Ceph warns while an accepted node is off": Case(SPARE_OFF | health("RECENT_CRASH"), "CephDaemonCrash"),
}


def overloaded(series: Series) -> Series:
    """Return the series as they are recorded if every second scrape of pve1 fails."""
    with_gaps: Series = {name: " ".join([f"{value} stale"] * 35) for name, value in series.items()}
    return with_gaps | {on("pve1", "up"): " ".join(["1 0"] * 35)}


BOND: Series = {on("pve1", "node_bonding_slaves"): 2, on("pve1", "node_bonding_active"): 1}
FAILED_SCRAPES = {
    "a check fails on an overloaded node": Case(overloaded(check("pve1", "clock")), "PveCheckFailed@pve1"),
    "pmxcfs fails on an overloaded node": Case(overloaded(check("pve1", "in-cluster")), "PveFilesDown@pve1"),
    "an overloaded node is full": Case(overloaded(root(300)), "PveRootFull@pve1"),
    "a bond fails on an overloaded node": Case(overloaded(BOND), "PveBondDegraded@pve1"),
    "pmxcfs stops just before the exporter": Case(
        dict.fromkeys(check("pve1", "in-cluster"), "1 stale")
        | {on("pve1", "up"): "1 0x70", on("pve1", "sddc_pve_last_look_timestamp_seconds"): "0 stale"},
        "PveNodeSilent@pve1",
    ),
}
CASES = FORMER | QUIET | ACCEPTED | FAILED_SCRAPES


def as_test(name: str, case: Case) -> dict[str, Any]:
    series = [
        {"series": series, "values": value if isinstance(value, str) else f"{value}x{case.minutes}"}
        for series, value in (HEALTHY | case.series).items()
    ]
    fired = [alert.partition("@") for alert in case.fires.split()]
    samples = [
        {"labels": f'{{alertname="{alert}"' + (f', node="{node}"}}' if node else "}"), "value": 1}
        for alert, _at, node in fired
    ]
    count_expr = (
        f'count by (alertname, node) (count_over_time(ALERTS{{alertstate="firing"}}[{case.minutes + 1}m]))'
    )
    # The case name is embedded as a comment in the query, which promtool quotes when the case fails.
    query = {"expr": f"{count_expr} # <{name}>", "eval_time": f"{case.minutes}m", "exp_samples": samples}
    return {"interval": "1m", "input_series": series, "promql_expr_test": [query]}


@pytest.fixture(scope="module")
def promtool(tmp_path_factory: pytest.TempPathFactory) -> Path:
    # In Debian 13 and later, promtool is a separate package.
    return program(tmp_path_factory.mktemp("prometheus"), "promtool prometheus", "promtool")


def run(promtool: Path, file: Path, cases: dict[str, Case], interval: str) -> dict[str, str]:
    """Run the cases in a single promtool call, and return its output for each failing case."""
    tests = {
        "rule_files": [str(RULES / "sddc_pve.rules.yml"), str(RULES / "sddc_pve_ceph.rules.yml")],
        "evaluation_interval": interval,
        "group_eval_order": ["sddc_pve", "sddc_pve_ceph", "sddc_pve_ceph_forecasts"],
        "tests": [as_test(name, case) for name, case in cases.items()],
    }
    file.write_text(json.dumps(tests))
    process = subprocess.run([promtool, "test", "rules", file], check=False, capture_output=True, text=True)
    output = process.stdout + process.stderr
    mismatches = dict(re.findall(r'# <(.+?)>", time: .*\n(\s*exp: .*\n\s*got: .*)', output))
    assert bool(mismatches) == bool(process.returncode), output
    assert "err:" not in output, output
    return mismatches


@pytest.fixture(scope="module")
def failures(promtool: Path, tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """Run all cases. To save time, those that take a day are evaluated less often."""
    file = tmp_path_factory.mktemp("alerts") / "test.yml"
    long = {name: case for name, case in CASES.items() if case.minutes == FORECAST}
    short = {name: case for name, case in CASES.items() if name not in long}
    return run(promtool, file, short, "1m") | run(promtool, file, long, "20m")


@pytest.mark.parametrize("name", CASES)
def test_a_condition_raises_its_alert_and_no_other(failures: dict[str, str], name: str) -> None:
    assert failures.get(name) is None


@pytest.mark.parametrize("name", ["sddc_pve", "sddc_pve_ceph"])
def test_each_cause_is_reported_only_once(promtool: Path, name: str) -> None:
    command = [promtool, "test", "rules", RULES / f"{name}.rules.test.yml"]
    process = subprocess.run(command, check=False, capture_output=True, text=True)
    assert process.returncode == 0, process.stdout + process.stderr

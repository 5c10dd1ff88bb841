"""What can go wrong in the acceptance test, and the remedy for each case."""
import re

REPORT_IT = "Attach the report and the node's log to an issue."
REMEDY_PATH = "Check the address, the link, the VLAN, the routes and any firewall, and read the node's log."
REMEDY_MTU = "Full-sized frames are lost. Set the same MTU on this machine, the switches and the node (mtu)."
REMEDY_STALL = "The node hangs, or a queue of its NIC has stopped. " + REPORT_IT
REMEDY_CORRUPT = "Do not use this NIC in production: it or its driver corrupts data. " + REPORT_IT
REMEDY_CLOSED = "Look in the node's log for a crash or a client limit. With low limits, reduce --max-size."
REMEDY_BUFFERS = "Raise packet-buffers."
REMEDY_CABLE = "Frames are damaged on the way. Check the cable, the transceivers and the switch port."
REMEDY_LOGIN = "Give the password with --askpass, --pass-file or SLOTWIRE_PASSWORD, and check --user."
# The first pattern that matches an error reply selects its remedy.
ERROR_REMEDIES = [
    ("NOAUTH|WRONGPASS", REMEDY_LOGIN),
    ("ERR AUTH", "The node has no password. Omit it, and unset SLOTWIRE_PASSWORD and REDISCLI_AUTH."),
    ("NOPERM", "Grant the user +echo +info +set +get +del +cluster|nodes and the keys of --prefix."),
    ("DENIED", "Set a password on the node, or run the test from the node's subnet."),
    ("ERR this port is for TLS", "Add --tls."),
    ("ERR max number of clients", "Raise maxclients."),
    ("ERR Protocol error: invalid bulk", "Reduce --max-size to proto-max-bulk-len. Otherwise: " + REMEDY_CORRUPT),
    ("ERR Protocol error", REMEDY_CORRUPT),
    ("MOVED|ASK|TRYAGAIN|READONLY", "The node's role or slots are changing. Run the test again afterwards."),
    ("LOADING|BUSY|MASTERDOWN|CLUSTERDOWN", "Run the test again when the node is ready."),
    ("", "Remove the cause of this error, and run the test again."),
]
# INFO counters that must not increase during the test.
ERROR_COUNTERS = {
    "net_rx_l4_checksum_bad": REMEDY_CABLE,
    "net_rx_ip_checksum_bad": REMEDY_CABLE,
    "link_changes": "The link went down. Check the cable, the transceivers and the switch port.",
    "port_tx_errors": "The NIC failed to send frames. " + REPORT_IT,
    "port_tx_stalls": "A transmit queue stalled. Update the NIC's firmware, and check flow control. " + REPORT_IT,
    "port_resets": "The NIC was reset; the node's log has the cause.",
    "port_rx_no_buffer": REMEDY_BUFFERS,
    "mbuf_alloc_failures": REMEDY_BUFFERS,
    "net_mbuf_failures": REMEDY_BUFFERS,
    "tcp_mbuf_failures": REMEDY_BUFFERS,
    "tcp_rx_memory_drops": "Raise tcp-memory.",
    "tcp_conns_full": "Raise maxclients.",
    "tcp_pmtu_black_holes": REMEDY_MTU,
    "net_tx_no_route": "Set gateway or gateway6.",
    "net_address_conflicts": "Another host uses the node's address. The node's log has its MAC address.",
}
# INFO fields that must be 0. A fallback lasts until the node restarts, so an earlier one counts too.
FALLBACK_FIELDS = {
    "port_offload_fallbacks": "The driver refuses offloads, so the node spends CPU time on them. Update the firmware.",
    "port_interrupt_fallbacks": "RX interrupts do not arrive, so idle lcores use a timer. Set idle busy.",
    "port_driver_blocked_ms": "A call to the driver hangs. Check the firmware and, for a virtual function, the host.",
}
# INFO counters that may increase by a share of the traffic: bulk transfers find a path's capacity by losing packets.
LOSS_TOLERATED = 0.01
DROP_COUNTERS = {
    "port_rx_missed": "The lcores are too slow or too few. Give them idle CPUs; see slotwire doctor.",
    "rx_steer_drops": "An lcore is too slow. Give each lcore an idle CPU; see slotwire doctor.",
    "tx_drops": "The NIC does not take frames fast enough. Check the link speed and flow control.",
    "net_tx_port_drops": "The NIC does not take frames fast enough. Check the link speed and flow control.",
    "tcp_lost_segments": "Packets are lost between the node and this machine. Check the switch's drop counters.",
}


class Problem(Exception):
    """A check has failed."""
    verdict = "FAIL"

    def __init__(self, what: str, remedy: str) -> None:
        super().__init__(what)
        self.what, self.remedy = what, remedy


class Skip(Problem):
    verdict = "SKIP"


class NoRoute(Problem):
    """This machine has no address or route for the connection."""


class Stall(Problem):
    """The node has not answered in time."""


class OutOfTime(Problem):
    """The time for the checks has run out."""


class Refusal(Problem):
    """An error reply."""

    def __init__(self, text: str) -> None:
        remedy = next(remedy for pattern, remedy in ERROR_REMEDIES if re.match(pattern, text))
        super().__init__("the node replied " + text, remedy)

"""Changes the settings of a running mock NIC (drivers/testing/mock_nic.h)."""
import socket

CONTROL_TYPE = b"\x88\xb5"


def configure(wire, settings):
    """Sends "key=value,..." to the mock NIC behind the TAP interface `wire`."""
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as link:
        link.bind((wire, 0))
        link.send((bytes(12) + CONTROL_TYPE + settings.encode()).ljust(60, b"\0"))

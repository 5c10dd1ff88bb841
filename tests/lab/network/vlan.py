"""vlan.py FILE ID: checks that a capture has TCP in both directions, and that every such frame has the VLAN tag ID."""
import sys

from scapy.all import TCP, Dot1Q, rdpcap

path, vlan = sys.argv[1], int(sys.argv[2])
frames = [frame for frame in rdpcap(path) if TCP in frame]
assert all(Dot1Q in frame and frame[Dot1Q].vlan == vlan for frame in frames), "a frame without the tag"
assert {frame[TCP].sport == 6379 for frame in frames} == {True, False}, "one direction only"

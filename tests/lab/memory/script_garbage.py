"""An idle node frees the Lua memory that one large script has used."""
from tests.lib.cluster import Ours, end_with, expect, within
from tests.lib.stock import info

NODE = Ours(1)
MB = 1 << 20
SCRIPT = "local t = {} for i = 1, 1000000 do t[i] = 'a string of some length ' .. i end return collectgarbage('count')"


def main():
    expect("the script uses more than 64 MB", NODE.call("EVAL", SCRIPT, 0) * 1024 > 64 * MB, True)
    within(60, "the Lua heap is small again", lambda: int(info(NODE, "memory")["used_memory_lua"]) < 8 * MB)


end_with(main)

"""Hardening lines for commands that only Redis has (MODULE, SCRIPT DEBUG) are accepted in the configuration and in an
ACL file, and survive CONFIG REWRITE, ACL SAVE and a restart."""
import re

from tests.lib.cluster import Ours, end_with, expect, ok

RULES = "user app on nopass sanitize-payload ~* resetchannels +@all -script|debug -module"


def expect_line(file, line):
    expect("%s has %r" % (file.name, line), line in file.read_text().splitlines(), True)


def main():
    node = Ours(1)
    config, users = node.file("slotwire.conf"), node.file("users.acl")
    node.append(users.name, *map(bytes.decode, node.call("ACL", "LIST")))
    expect_line(users, RULES)
    ok(node, "ACL", "SETUSER", "second")  # otherwise the user lines stay as they are
    ok(node, "CONFIG", "REWRITE")
    expect_line(config, RULES)
    expect_line(config, 'rename-command MODULE ""')

    node.stop()
    config.write_text(re.sub(r"(?m)^user .*\n", "", config.read_text()) + "aclfile /users.acl\n")
    node.start()
    users.write_text("")
    ok(node, "ACL", "SAVE")
    expect_line(users, RULES)
    ok(node, "ACL", "LOAD")
    node.append(users.name, "user typo on -modul")
    expect("a misspelled command is rejected", b"Unknown command or category name" in node.call("ACL", "LOAD"), True)


end_with(main)

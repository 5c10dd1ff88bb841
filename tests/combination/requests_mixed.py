"""The conformance suite's random commands and scripts, adapted to a round's features."""
from tests.conformance import generate, generate_scripts
from tests.conformance.generate_scripts import Request
from tests.conformance.oracle import omits_command

READS = (["GET"], ["HGETALL"], ["SMEMBERS"], ["LRANGE", "0", "-1"], ["ZRANGE", "0", "-1"], ["XRANGE", "-", "+"], ["PFCOUNT"],
         ["STRLEN"], ["TYPE"], ["BITCOUNT"])
NO_KEYS_FOUND = b"ERR Invalid arguments specified for command"
ALL_KEYS = list(generate.KEYS)


def choose_keys(mix):
    """In a cluster most keys get one hash tag, or nearly every command with several keys would be refused."""
    generate.KEYS[:] = [b"{t}" + key if mix.cluster and i % 7 else key for i, key in enumerate(ALL_KEYS)]


def has_unbalanced_streams(command):
    words = [word.upper() for word in command]
    return words[0].startswith(b"XREAD") and b"STREAMS" in words and (len(words) - words.index(b"STREAMS")) % 2 == 0


def has_fractional_key_count(command):
    """Redis checks the keys of `ZUNION 1.5 key` as if the count were 1, then rejects the count. The node rejects it first."""
    return command[0].upper().startswith((b"ZUNION", b"ZINTER", b"ZDIFF")) and b"1.5" in command[1:3]


def has_move_option(command):
    """Redis rejects that by its arity. The node has Valkey's REPLACE, so it checks the key before the option."""
    return command[0].upper() == b"MOVE" and len(command) > 3


class Commands(generate.Generator):
    """Leaves out the documented differences that show where a cluster or an ACL user checks a command's keys."""

    def __init__(self, rng, mix, oracle, only=None):
        super().__init__(rng, only)
        self.oracle = oracle
        self.checks_keys = bool(oracle) and (mix.cluster or mix.acl)
        self.compared_in_cluster = bool(oracle) and mix.cluster

    def hides_keys(self, command):
        """Redis 7.0 checks none of a command's keys if it fails to find all of them; the node checks those that it finds."""
        return has_unbalanced_streams(command) or self.oracle.call("COMMAND", "GETKEYS", *command) == NO_KEYS_FOUND

    def command(self):
        command = super().command()
        while self.checks_keys and (self.hides_keys(command) or has_fractional_key_count(command) or has_move_option(command)):
            command = super().command()
        if self.compared_in_cluster and omits_command(command, "cluster_command"):
            return self.command()
        if self.checks_keys and command[0].upper().startswith(b"SORT"):
            return [b"k*" if word == b"#" and before.upper() == b"GET" else word for before, word in zip([b""] + command, command)]
        return command


class Scripts(generate_scripts.Generator):
    def __init__(self, rng, mix, oracle=None):
        super().__init__(rng)
        self.commands = Commands(rng, mix, oracle, generate_scripts.FAMILIES)
        self.read_only = mix.read_only
        self.compared_in_cluster = bool(oracle) and mix.cluster

    def in_transaction(self, script):
        """Redis confines a script with a header to the slot of the whole transaction, the node to that of its own keys."""
        if self.compared_in_cluster and script.body.startswith("#!"):
            return self.by_text(script)
        return super().in_transaction(script)

    def odd(self):
        requests = super().odd()
        return self.odd() if self.commands.checks_keys and "1.0" in requests[0].words else requests

    def requests(self):
        if not self.read_only or self.rng.random() < 0.6:
            return super().requests()
        r = self.rng
        reads = [[word.encode() for word in r.choice(READS)] for _ in range(r.randint(1, 3))]
        script = generate_scripts.script_of(r, [[name, r.choice(generate.KEYS), *rest] for name, *rest in reads])
        form = r.randrange(3)
        if form == 0:
            return [Request(["EVAL_RO", script.body, *script.arguments()], script.same)] * 2
        if form == 1:
            return [Request(["EVAL", "#!lua flags=no-writes,allow-cross-slot-keys\n" + script.body, *script.arguments()], script.same)] * 2
        library = ("#!lua name=ro\nredis.register_function{function_name='ro', flags={'no-writes', 'allow-cross-slot-keys'}, "
                   "callback=function(KEYS, ARGV) %s\nend}" % script.body)
        return [Request(["FUNCTION", "LOAD", "REPLACE", library])] + [Request(["FCALL_RO", "ro", *script.arguments()], script.same)] * 2

    def batch(self, size):
        return [request for _ in range(size) for request in self.requests()]

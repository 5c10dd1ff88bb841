/* The part of "slotwire cluster diagnose" that compares the members' views of each slot. They
 * differ after a node has restarted from files that predate a migration or a failover. Each printed
 * command is a line that starts with four spaces. */
#pragma once
#include "slot_moves.h"
#include "tool_inspect.h"

/* Without -e, redis-cli exits 0 after an error reply. */
#define REDIS_CLI "    redis-cli -h %s -p %u -e "

struct shell_word {
    char text[CLIENT_NAME_SIZE + 2];
};

/* Returns HOST:PORT for a printed command. A shell would take [IPv6]:PORT for a pattern. */
struct shell_word shell_address(const char *name);

/* Returns the ranges as text, in which each number follows its separator, or NULL for an empty set.
 * The caller frees it. */
char *slot_ranges_text(const struct hash_slot_set *slots, const char separators[2]);

/* Returns a client that has only the address at which other nodes reach the member. The one on the
 * command line may be a host name, or a loopback address. */
struct tool_client member_announced(const struct survey *s, const struct member *m);

/* Returns true after printing the slots that no member claims, if the list has an owner for any. */
bool disowned_slots_report(struct survey *s);
/* Prints the commands that give a primary the slots that it has forgotten, or why that primary is
 * uncertain. Returns true in both cases: the slots need no recovery from another copy. */
bool forgotten_slots_advise(struct survey *s);
/* Prints the commands that close the slots which a node imports, although their owner serves them
 * and is not migrating them. Returns false if there are none. */
bool stray_keys_advise(struct survey *s);

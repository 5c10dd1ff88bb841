/* The tool's conversation with one site, through whichever of its members answers. */
#pragma once
#include "tool_inspect.h"

#define POLL_MS 50
#define PEERS_MAX 100
#define PEERS_SIZE 1024

struct site {
    struct survey *survey;
    unsigned at;            /* the member that the tool currently talks to */
    const char *until_role; /* a command is not repeated in this role; may be NULL */
    /* The first error after which the last command may still take effect; empty if it cannot. */
    char doubt[CLIENT_ERROR_SIZE];
};

/* A cluster at the addresses that another one polls. */
struct source {
    struct site site;
    struct survey survey;
    struct tool_options options;
    char names[PEERS_MAX][CLIENT_NAME_SIZE], *addresses[PEERS_MAX];
};

static inline struct member *contact(const struct site *s)
{
    return &s->survey->members[s->at];
}

static inline bool has_role(const struct site *s, const char *role)
{
    return member_shows(contact(s), "site_role", role);
}

/* These return false after printing an error. source_locate() only sets the addresses. */
bool site_open(struct site *s, struct survey *survey);
bool source_locate(struct source *source, const struct site *standby);
bool source_open(struct source *source, const struct site *standby);
/* Opens the cluster at that address, with the options of another survey. */
bool source_open_at(struct source *source, const struct survey *like, const char *address);

/* Reads the INFO of any member. Returns false with the contact's error set. */
bool site_refresh(struct site *s);
/* Returns the end of --wait, counted from now. */
uint64_t site_deadline_ms(const struct site *s);
/* The same for what takes a moment unless a node has a problem. */
uint64_t site_soon_ms(const struct site *s);
/* Appends the hosts and ports of that many members to a command. */
void site_addresses_print(struct text *command, struct site about, unsigned count);

/* Repeats CLUSTER SITE with these words until a member accepts or rejects it. Returns NULL with the
 * contact's error set. */
const redisReply *site_order(struct site *s, int type, const char *words);
/* The same as a dry run. Without words, it asks whether the site could take over. */
bool site_check(struct site *s, const char *words);
/* Prints the error of the last order, and whether that may still take effect. */
enum tool_outcome site_order_failed(const struct site *s);

/* Returns true once the site has settled in this role, or as a standby above that generation. */
bool site_await(struct site *s, const char *role, uint64_t generation);
bool site_await_current(struct site *s, uint64_t until_ms);
/* Returns false, with the exit status, for a dry run or without the user's consent. */
bool site_may_proceed(const struct site *s, const char *question, enum tool_outcome *outcome);

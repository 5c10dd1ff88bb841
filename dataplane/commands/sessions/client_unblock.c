/* CLIENT UNBLOCK: the lcore that the client lives on ends its wait. */
#include <stdlib.h>
#include "aggregate.h"
#include "check.h"
#include "call_gather.h"
#include "families.h"
#include "gather.h"
#include "numbers.h"
#include "park.h"
#include "reserve.h"

struct unblock {
    struct gather gather;
    uint64_t id;
    bool error, done;
};

static void unblock_each(struct gather *g, struct session *s)
{
    struct unblock *u = container_from(g, struct unblock, gather);
    const char *error = u->error ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : NULL;
    if (session_is_blocked(s))
        u->done = s->park_reason->unblock(s, error);
}

static void unblock_reply(struct gather *g, struct session *s)
{
    reply_i64(g->to, container_from(g, struct unblock, gather)->done);
}

static void unblock_free(struct gather *g)
{
    free(container_from(g, struct unblock, gather));
}

void cmd_client_unblock(struct call *c)
{
    int64_t id;
    bool error = false;
    if (c->argc > 4) {
        command_reply_unknown_sub(c);
        return;
    }
    if (c->argc == 4) {
        error = slice_equal_word(c->argv[3], "error");
        if (!error && !slice_equal_word(c->argv[3], "timeout")) {
            reply_error(c->reply, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
            return;
        }
    }
    if (!arg_i64(c, c->argv[2], &id))
        return;
    struct unblock *u = must_calloc(1, sizeof(*u));
    u->gather = (struct gather){.each = unblock_each, .reply = unblock_reply, .free = unblock_free};
    u->id = (uint64_t)id;
    u->gather.ids = &u->id;
    u->gather.id_count = 1;
    u->error = error;
    call_gather(c, &u->gather);
}

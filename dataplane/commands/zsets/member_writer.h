/* Replies with a sequence of members of a sorted set, as reply_member() does, but updates the send
 * queue and yields once for several of them. Nothing else may reply between begin and end.
 *
 * Owner: the call. */
#pragma once
#include "double_shortest.h"
#include "handler.h"
#include "zset_args.h"

#define MEMBER_WRITER_PACE_COST WORK_LIMIT(16, 1) /* between two yield points */

struct member_writer {
    struct call *call;
    struct reply_bulks bulks;
    uint32_t cost; /* since the last yield point */
    bool with_scores;
};

static hot_inline void member_writer_begin(struct member_writer *w, struct call *c,
                                           bool with_scores)
{
    *w = (struct member_writer){.call = c, .with_scores = with_scores};
    reply_bulks_begin(&w->bulks, c->reply);
}

/* Returns false if the command may stop, as call_pace() does. */
static hot_inline bool member_writer_add(struct member_writer *w, struct slice member, double score)
{
    struct reply *r = w->call->reply;
    char text[DOUBLE_TEXT_SIZE];
    if (w->with_scores && r->protocol >= 3) {
        reply_bulks_end(&w->bulks);
        reply_member(w->call, &(struct zset_item){.member = member, .score = score}, true);
        reply_bulks_begin(&w->bulks, r);
    } else {
        reply_bulks_add(&w->bulks, member);
        if (w->with_scores)
            reply_bulks_add(&w->bulks, slice_from(text, format_double_shortest(text, score)));
    }
    w->cost += work_cost(member.len);
    if (w->cost < MEMBER_WRITER_PACE_COST)
        return true;
    reply_bulks_end(&w->bulks);
    bool continues = call_pace(w->call, w->cost);
    member_writer_begin(w, w->call, w->with_scores);
    return continues;
}

/* A yield point too. */
static hot_inline void member_writer_end(struct member_writer *w)
{
    reply_bulks_end(&w->bulks);
    call_pace(w->call, w->cost);
}

#include "gather.h"
#include "check.h"
#include "session_private.h"

static void walk_begin(struct gather *g, struct session_list *l)
{
    g->walking = true;
    g->ids_done = 0;
    g->peer_indexed = false;
    g->walk.next = l->first;
    g->walk.link = l->walks;
    l->walks = &g->walk;
}

static void walk_end(struct gather *g, struct session_list *l)
{
    struct session_walk **place = &l->walks;
    while (*place != &g->walk)
        place = &(*place)->link;
    *place = g->walk.link;
    g->walking = false;
}

static bool walk_has_more(const struct gather *g)
{
    if (g->peer_indexed)
        return g->peer_id != 0;
    return g->ids ? g->ids_done < g->id_count : g->walk.next && g->walk.next->id < g->id_end;
}

/* Returns NULL if this lcore has no session with the next ID. */
static struct session *walk_next(struct gather *g)
{
    if (g->ids)
        return session_by_id(g->at, g->ids[g->ids_done++]);
    if (g->peer_indexed) {
        uint64_t id = g->peer_id;
        g->peer_id = peer_index_next(&g->at->sessions->peers, g->peer, id);
        return session_by_id(g->at, id);
    }
    struct session *s = g->walk.next;
    g->walk.next = s->next;
    return s;
}

/* Returns false if the index needs another round. Without memory for it, g visits all sessions. */
static bool peer_lookup_prepare(struct gather *g, struct peer_index *index, uint32_t budget)
{
    enum peer_index_result result = peer_index_extend(index, g->id_end, budget);
    if (result == PEER_INDEX_NO_MEMORY)
        g->peer.data = NULL;
    if (result == PEER_INDEX_COMPLETE) {
        g->peer_indexed = true;
        g->peer_id = peer_index_next(index, g->peer, 0);
    }
    return result != PEER_INDEX_MORE;
}

/* At most budget sessions of the lcore that g is on; true: that was the last. */
static bool gather_walk(struct gather *g, uint32_t budget)
{
    struct session_list *l = g->at->sessions;
    if (!g->walking)
        walk_begin(g, l);
    g->round = l->rounds;
    bool needs_index = g->peer.data && !g->ids && !g->peer_indexed && peer_index_covers(g->peer);
    if (needs_index && !peer_lookup_prepare(g, &l->peers, budget))
        return false;
    while (budget-- > 0 && walk_has_more(g)) {
        struct session *s = walk_next(g);
        if (s && s->id < g->id_end && !(s->flags & SESSION_CLOSING))
            g->each(g, s);
    }
    if (walk_has_more(g))
        return false;
    walk_end(g, l);
    return true;
}

static void gather_post(struct gather *g, struct worker *to)
{
    g->at = to;
    mail_post(&to->mailbox, &g->mail);
}

static void gather_finish(struct gather *g)
{
    if (g->gathered) {
        g->gathered(g);
        return;
    }
    struct session *s = session_parked_on(g->home, g->session_id, g);
    if (s) {
        g->to = &s->reply;
        g->reply(g, s);
        session_unpark(s);
    }
    g->free(g);
}

/* A piece on the lcore that g is on; then it stays, goes on to the next lcore, or is home again. */
static void gather_step(struct gather *g)
{
    struct worker *w = g->at;
    if (!gather_walk(g, GATHER_PIECE)) {
        gather_post(g, w);
        return;
    }
    struct worker *next = w->node->workers[(w->id + 1) % w->node->lcore_count];
    if (next == g->home && w == g->home)
        gather_finish(g);
    else
        gather_post(g, next);
}

static void gather_arrive(struct mail *mail, void *receiver)
{
    struct gather *g = container_from(mail, struct gather, mail);
    struct worker *w = receiver;
    CHECK(w == g->at);
    if (g->walking && g->round == w->sessions->rounds)
        gather_post(g, w); /* one piece per round; the mail keeps the lcore awake */
    else if (w == g->home && !g->walking)
        gather_finish(g);
    else
        gather_step(g);
}

static void gather_init(struct gather *g, struct worker *w)
{
    g->home = g->at = w;
    g->id_end = 1 + atomic_load_explicit(&w->node->next_client_id, memory_order_relaxed);
    g->mail.run = gather_arrive;
}

void gather_start_unasked(struct gather *g, struct worker *w)
{
    CHECK(g->gathered);
    gather_init(g, w);
    walk_begin(g, w->sessions);
    g->round = w->sessions->rounds;
    gather_post(g, w);
}

void gather_start(struct gather *g, struct session *s)
{
    struct worker *w = s->worker;
    if (g->gathered) {
        gather_start_unasked(g, w);
        return;
    }
    gather_init(g, w);
    g->session_id = s->id;
    bool alone = w->node->lcore_count == 1;
    if (alone && gather_walk(g, GATHER_PIECE)) {
        g->to = &s->reply;
        g->reply(g, s);
        g->free(g);
        return;
    }
    session_park(s, &park_for_mail, g);
    if (alone)
        gather_post(g, w);
    else
        gather_step(g);
}

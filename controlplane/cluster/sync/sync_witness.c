/* The witness: the acceptor of Paxos, for the register of any shard. Every node answers, because
 * the sender decides whose answers count. A grant leaves only once nodes.conf has it. */
#include "sync_private.h"

#define FIRST_VOTE_TIMEOUTS 2           /* node timeouts for which a vote bars a first record */
#define ELECTION_US (3 * SYNC_DEFER_US) /* for which it bars the old primary's next term */

/* Returns true if n is a primary that the ordinary election has replaced, or may be about to. A
 * primary that imports its first slots has none yet, but is alone in its shard. */
static bool is_replaced(const struct cluster *c, const struct cluster_node *n, const char *shard,
                        uint64_t vote_valid_us)
{
    if (!node_is_primary(n))
        return false;
    if (n->sync.voted_us != 0 && c->now_us - n->sync.voted_us < vote_valid_us)
        return true;
    return !node_has_slots(n) && sync_shard_has_slots(c, shard);
}

static bool grants(const struct cluster *c, const struct cluster_node *sender,
                   const struct sync_entry *e, const struct sync_message *m)
{
    const struct sync_record *known = &e->stored.record;
    if (sync_term_compare(&m->term, sync_entry_term(e)) < 0)
        return false;
    /* Without a record, only the ordinary election says who leads the shard. */
    if (!known->on && m->flags & SYNC_FIRST &&
        (!node_is_primary(sender) ||
         is_replaced(c, sender, m->shard, FIRST_VOTE_TIMEOUTS * cluster_timeout_us(c))))
        return false;
    if (m->type == SYNC_STORE)
        return sync_term_compare(&m->record.term, &m->term) == 0;
    if (m->flags & SYNC_ACCEPT_LOSS)
        return true;
    if (m->flags & SYNC_RESUMES)
        return sync_record_compare(known, &m->record) <= 0;
    /* The remaining checks keep a hopeless candidate from ending the term of another node. */
    if (!known->on)
        return m->flags & SYNC_FIRST;
    return sync_record_has(known, sender->id, m->incarnation) &&
           !is_replaced(c, sender, m->shard, ELECTION_US);
}

void sync_witness_take(struct cluster *c, struct cluster_node *sender, const struct sync_message *m)
{
    struct sync_entry *e = sync_entry_get(c, m->shard);
    if (!e)
        return;
    bool store = m->type == SYNC_STORE, granted = grants(c, sender, e, m);
    uint64_t ticket = 0;
    if (granted) {
        sync_entry_promise(c, e, &m->term);
        sync_entry_learn(c, e, &m->record);
        ticket = sync_entry_ticket(c, e);
    }
    if (sender == c->self) {
        sender->sync.round = granted ? m->sequence : 0;
        c->sync.self_ticket = ticket;
        return;
    }
    struct sync_message answer = sync_answer_to(m, store ? SYNC_STORED : SYNC_PROMISE);
    answer.flags = granted ? SYNC_GRANTED : 0;
    answer.version = store ? m->record.version : 0;
    answer.promised = *sync_entry_term(e);
    if (sync_record_compare(&e->stored.record, &m->record) > 0)
        answer.record = e->stored.record;
    sync_send(c, sender, &answer, ticket);
}

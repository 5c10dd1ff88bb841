#include "hot_history.h"
#include <stdlib.h>
#include <string.h>

#define VERSION_MAX 100000
#define CLOCK_SLACK_NS (2 * MS) /* a node caches its clock, and rounds it to milliseconds */

struct version {
    unsigned reads_left; /* that the replay has yet to reach */
    unsigned value;      /* the last of a text, list or stream; 0: not seen */
    uint64_t since_ns;   /* when the request that has shown the value started */
    bool has_writer;
};

static struct text requests, prefixes; /* struct hot_request */
static struct text kill_times;         /* uint64_t */

#define each_request(r, all)                                       \
    for (struct hot_request *r = (struct hot_request *)(all).data; \
         r != (struct hot_request *)(all).data + (all).len / sizeof(*r); r++)
#define each_step(s, r) \
    for (const struct hot_step *s = (r)->steps; s < (r)->steps + (r)->count; s++)

static void request_note(const char *role, const struct hot_request *r)
{
    struct text t = {0};
    each_step (s, r) {
        text_printf(&t, ", %s %s", s->writes ? "writes" : "reads", s->key->name);
        if (s->writes)
            text_printf(&t, " with %u", s->value);
        text_printf(&t, ": %u", s->result);
    }
    note("%s: client %u from %.6f to %.6f%s%s", role, r->client, (double)r->start_ns / SECONDS,
         (double)r->end_ns / SECONDS, r->done ? "" : " without a result", t.data);
    free(t.data);
}

[[noreturn]] static void anomaly(const char *kind, const struct hot_request *r,
                                 const struct hot_request *other)
{
    request_note("the request", r);
    if (other != NULL)
        request_note("contradicts", other);
    failure_subject(r->steps[0].key->name);
    fail(kind, "%s; see the steps above", r->steps[0].key->name);
}

/* Returns true if a must have taken effect before b. */
static bool precedes(const struct hot_request *a, const struct hot_request *b)
{
    return a->done && (a->end_ns < b->start_ns || (a->client == b->client && a < b));
}

static bool is_versioned(const struct hot_step *s)
{
    return s->key->kind <= HOT_OWN;
}

static struct version *version_of(struct hot_key *key, unsigned number)
{
    static const struct version unseen;
    if (number > VERSION_MAX)
        fail("a wrong result for a hot key", "%s has the version %u", key->name, number);
    while (key->versions.len <= number * sizeof(unseen))
        text_append(&key->versions, (const char *)&unseen, sizeof(unseen));
    return (struct version *)key->versions.data + number;
}

void hot_history_add(const struct hot_request *request)
{
    text_append(&requests, (const char *)request, sizeof(*request));
}

void hot_history_add_prefix(const struct hot_request *request)
{
    text_append(&prefixes, (const char *)request, sizeof(*request));
}

/* Returns true if a reply that waits for the AOF has shown that version or a later one. */
static bool is_acknowledged(const struct hot_key *key, unsigned version, uint64_t kill_ns)
{
    each_request (r, requests) {
        if (!r->done || r->is_plain_read || r->start_ns > kill_ns)
            continue;
        each_step (s, r) {
            if (s->key == key && s->result >= version)
                return true;
        }
    }
    return version == 0;
}

/* Returns true if a kill after since_ns was allowed to lose that version. */
static bool may_be_lost(const struct hot_key *key, unsigned version, uint64_t since_ns)
{
    const uint64_t *kills = (const uint64_t *)kill_times.data;
    for (size_t i = 0; i < kill_times.len / sizeof(*kills); i++)
        if (kills[i] >= since_ns && !is_acknowledged(key, version, kills[i]))
            return true;
    return false;
}

void hot_history_observe(const struct hot_step *s, unsigned position, unsigned value)
{
    struct hot_key *key = s->key;
    struct version *v = version_of(key, position);
    bool differs = v->value != 0 && v->value != value;
    if (differs && allowed_loss == LOSES_NOTHING && !may_be_lost(key, position, v->since_ns)) {
        failure_subject(key->name);
        fail("a wrong result for a hot key", "%s has had both %u and %u at position %u", key->name,
             v->value, value, position);
    }
    v->value = value;
    v->since_ns = s->start_ns;
}

void hot_history_note_kill(void)
{
    text_append(&kill_times, (const char *)&now_ns, sizeof(now_ns));
}

/* ---- versioned keys ---- */

/* Drops the result of a plain read that has shown a write which a kill was allowed to lose. */
static void unacknowledged_read_drop(struct hot_request *r)
{
    each_step (s, r) {
        if (r->done && r->is_plain_read && is_versioned(s) &&
            may_be_lost(s->key, s->result, r->start_ns))
            r->done = false;
    }
}

static void versions_count(const struct hot_request *r)
{
    each_step (s, r) {
        if (!is_versioned(s))
            continue;
        if (!r->done) {
            s->key->unanswered_writes += s->writes;
            continue;
        }
        struct version *v = version_of(s->key, s->result);
        if (s->writes && v->has_writer)
            anomaly("two writes to a hot key have the same result", r, NULL);
        v->has_writer |= s->writes;
        v->reads_left += !s->writes;
    }
}

/* Returns true if the key is in the state that the step has found. Writes without a result fill
 * the gaps between the known versions. */
static bool step_is_due(const struct hot_step *s)
{
    struct hot_key *key = s->key;
    unsigned found = s->result - s->writes;
    while (key->version < found && key->unanswered_writes > 0 &&
           version_of(key, key->version)->reads_left == 0 &&
           !version_of(key, key->version + 1)->has_writer) {
        key->version++;
        key->unanswered_writes--;
    }
    return key->version == found && (!s->writes || version_of(key, found)->reads_left == 0);
}

/* Applies the request if it can be the next of the serial order. */
static bool request_replay(const struct hot_request *r)
{
    each_step (s, r) {
        if (is_versioned(s) && !step_is_due(s))
            return false;
    }
    each_step (s, r) {
        if (is_versioned(s) && s->writes)
            s->key->version++;
        else if (is_versioned(s))
            version_of(s->key, s->result)->reads_left--;
    }
    return true;
}

/* Returns the client's first request with a result from that one on, or NULL. */
static const struct hot_request *request_next(unsigned client, const struct hot_request *from)
{
    for (; (const char *)from < requests.data + requests.len; from++)
        if (from->client == client && from->done)
            return from;
    return NULL;
}

/* A request that can be next stays so until it is applied, so any choice among them is right. */
static void serial_order_check(void)
{
    const struct hot_request *next[HOT_CLIENTS_MAX], *oldest;
    for (unsigned i = 0; i < HOT_CLIENTS_MAX; i++)
        next[i] = request_next(i, (const struct hot_request *)requests.data);
    for (bool advanced = true; advanced;) {
        advanced = false;
        oldest = NULL;
        for (unsigned i = 0; i < HOT_CLIENTS_MAX; i++)
            if (next[i] != NULL && (oldest == NULL || next[i]->end_ns < oldest->end_ns))
                oldest = next[i];
        for (unsigned i = 0; i < HOT_CLIENTS_MAX; i++) {
            if (next[i] != NULL && next[i]->start_ns <= oldest->end_ns && request_replay(next[i])) {
                next[i] = request_next(i, next[i] + 1);
                advanced = true;
            }
        }
    }
    if (oldest == NULL)
        return;
    for (unsigned i = 0; i < HOT_CLIENTS_MAX; i++)
        if (next[i] != NULL && next[i] != oldest)
            request_note("cannot be next", next[i]);
    each_step (s, oldest) {
        note("the serial order ends with %s at version %u", s->key->name, s->key->version);
    }
    anomaly("the requests for hot keys have no serial order", oldest, NULL);
}

/* Counts the request's writes that a prefix of the log has, and those that it lacks. */
static void writes_compare(const struct hot_request *r, const struct hot_request *prefix,
                           unsigned *present, unsigned *absent)
{
    *present = *absent = 0;
    each_step (s, r) {
        each_step (seen, prefix) {
            if (r->done && s->writes && seen->key == s->key)
                ++*(s->result <= seen->result ? present : absent);
        }
    }
}

/* The log keeps each client's order, real time, and transactions. */
static void prefix_check(const struct hot_request *prefix)
{
    const struct hot_request *first_absent[HOT_CLIENTS_MAX] = {0};
    unsigned present, absent;
    each_request (r, requests) {
        writes_compare(r, prefix, &present, &absent);
        if (present > 0 && absent > 0)
            anomaly("a replica shows a part of a request", r, prefix);
        if (absent > 0 && first_absent[r->client] == NULL)
            first_absent[r->client] = r;
    }
    each_request (r, requests) {
        writes_compare(r, prefix, &present, &absent);
        for (unsigned i = 0; i < HOT_CLIENTS_MAX && present > 0; i++)
            if (first_absent[i] != NULL && precedes(first_absent[i], r))
                anomaly("a replica shows a write without an earlier one", r, first_absent[i]);
    }
}

/* ---- the other keys, whose requests have one step ---- */

static bool is_write_to(const struct hot_request *r, const struct hot_key *key)
{
    return r->steps[0].key == key && r->steps[0].writes;
}

/* Returns the write whose value the read has returned, or NULL for nil. */
static const struct hot_request *source_of(const struct hot_request *read)
{
    if (read->steps[0].result == 0)
        return NULL;
    each_request (w, requests) {
        bool has_failed = w->done && w->steps[0].result == 0;
        if (is_write_to(w, read->steps[0].key) && w->steps[0].value == read->steps[0].result &&
            !has_failed && !precedes(read, w))
            return w;
    }
    anomaly("a hot key has a value that was not written yet", read, NULL);
}

static void register_read_check(const struct hot_request *read)
{
    const struct hot_request *source = source_of(read);
    each_request (w, requests) {
        if (is_write_to(w, read->steps[0].key) && precedes(w, read) &&
            (source == NULL || precedes(source, w)))
            anomaly("a stale read of a hot key", read, w);
    }
}

static void lease_check(const struct hot_request *r)
{
    const struct hot_request *source = r->steps[0].writes ? NULL : source_of(r);
    if (has(clock))
        return;
    if (source != NULL && source->done &&
        r->start_ns > source->end_ns + HOT_LEASE_MS * MS + CLOCK_SLACK_NS)
        anomaly("a hot key has outlived its TTL", r, source);
    if (!r->steps[0].writes || r->steps[0].result == 0)
        return;
    each_request (w, requests) {
        if (w == r || !is_write_to(w, r->steps[0].key) || !w->done || w->steps[0].result == 0)
            continue;
        uint64_t start_ns = w->start_ns < r->start_ns ? w->start_ns : r->start_ns;
        uint64_t end_ns = w->end_ns > r->end_ns ? w->end_ns : r->end_ns;
        if (end_ns - start_ns < HOT_LEASE_MS * MS - CLOCK_SLACK_NS)
            anomaly("two clients have held a lease", r, w);
    }
}

static bool is_pop_from(const struct hot_request *r, const struct hot_key *key)
{
    return r->steps[0].key == key && !r->steps[0].writes;
}

/* Returns the pop that has returned the value of the push, or NULL. */
static const struct hot_request *pop_of(const struct hot_request *push)
{
    const struct hot_request *found = NULL;
    each_request (r, requests) {
        if (!is_pop_from(r, push->steps[0].key) || !r->done ||
            r->steps[0].result != push->steps[0].value)
            continue;
        if (found != NULL)
            anomaly("an element was popped twice", r, found);
        found = r;
    }
    return found;
}

/* Only a pop without a result can explain an element that has vanished. */
static void vanished_check(const struct hot_request *push)
{
    struct hot_key *key = push->steps[0].key;
    unsigned unanswered_pops = 0;
    each_request (r, requests) {
        unanswered_pops += is_pop_from(r, key) && !r->done;
    }
    if (++key->unanswered_writes > unanswered_pops)
        anomaly("a pushed element is lost", push, NULL);
}

/* While the element is in the queue, no pop finds it empty or returns a later element. */
static void push_check(const struct hot_request *push)
{
    const struct hot_request *pop = pop_of(push);
    if (pop == NULL && push->done)
        vanished_check(push);
    if (pop == NULL)
        return;
    each_request (r, requests) {
        if (!is_pop_from(r, push->steps[0].key) || !precedes(r, pop) || r->end_ns < push->start_ns)
            continue;
        const struct hot_request *source = source_of(r);
        if (precedes(push, source != NULL ? source : r))
            anomaly("a pop has skipped an element", r, push);
    }
}

static void unversioned_check(const struct hot_request *r)
{
    const struct hot_step *s = r->steps;
    if (s->key->kind == HOT_QUEUE && s->writes)
        push_check(r);
    else if (s->key->kind == HOT_QUEUE && r->done)
        (void)source_of(r);
    else if (s->key->kind == HOT_REGISTER && r->done && !s->writes)
        register_read_check(r);
    else if (s->key->kind == HOT_LEASE && r->done)
        lease_check(r);
}

void hot_history_check(void)
{
    if (allowed_loss == LOSES_NOTHING) {
        each_request (r, requests) {
            unacknowledged_read_drop(r);
            versions_count(r);
        }
        serial_order_check();
        each_request (prefix, prefixes) {
            prefix_check(prefix);
        }
        each_request (r, requests) {
            unversioned_check(r);
        }
    }
    requests.len = prefixes.len = kill_times.len = 0;
}

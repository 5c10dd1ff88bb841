#include "sim_transfer.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "sim_data.h"

#define RETRY_US (5 * MS)
#define SNAPSHOT_LONGEST_US (20 * MS)
#define LCORE_LONGEST_US 200

/* Work for the lcore at one end of a connection: an order, or what the other end has sent. */
enum task_kind {
    TASK_ORDER,
    TASK_SNAPSHOT_END,
    TASK_ESTABLISH,
    TASK_REPLY,
    TASK_WORD,
    TASK_KEYS,
    TASK_CLOSED,
};

struct task {
    struct task *next;
    enum task_kind kind;
    enum migration_order_kind order;
    bool fenced;
    const struct sim_keys *keys;
    uint64_t at_us;
    char text[MIGRATION_TEXT_SIZE];
};

enum side { SOURCE, TARGET };
enum lane { FROM_CONTROL, FROM_PEER };

struct end {
    struct sim_node *node;
    uint32_t life;
    uint64_t id;
    bool open;   /* this end believes that the connection exists */
    bool active; /* a source: sends changes; a target: has been accepted, and has not ended */
    bool paused;
    uint64_t heard_us, ack_us;
    struct task *tasks[2]; /* by enum lane */
};

struct connection {
    struct connection *next;
    unsigned range;
    struct end ends[2];
};

struct range {
    unsigned first, last;
    uint32_t deleting; /* a bit for each node */
};

struct sim_transfer {
    struct range ranges[SIM_RANGES];
    unsigned range_count;
    struct connection *connections; /* newest first */
    struct sim_keys *keys;
    uint64_t steps, last_id;
    uint32_t settling; /* a bit for each node */
};

struct sim_transfer *sim_transfer_new(void)
{
    struct sim_transfer *t = calloc(1, sizeof(*t));
    CHECK(t);
    return t;
}

void sim_transfer_add(struct sim_transfer *t, unsigned first_slot, unsigned last_slot)
{
    CHECK(t->range_count < SIM_RANGES);
    t->ranges[t->range_count++] = (struct range){.first = first_slot, .last = last_slot};
}

/* Returns the range with the slot, or range_count. */
static unsigned range_of(const struct sim_transfer *t, unsigned slot)
{
    unsigned i = 0;
    while (i < t->range_count && (slot < t->ranges[i].first || slot > t->ranges[i].last))
        i++;
    return i;
}

static void tasks_free(struct task **list)
{
    while (*list) {
        struct task *task = *list;
        *list = task->next;
        free(task);
    }
}

void sim_transfer_free(struct sim_transfer *t)
{
    while (t && t->connections) {
        struct connection *c = t->connections;
        t->connections = c->next;
        for (unsigned i = 0; i < 4; i++)
            tasks_free(&c->ends[i / 2].tasks[i % 2]);
        free(c);
    }
    while (t && t->keys) {
        struct sim_keys *keys = t->keys;
        t->keys = keys->next;
        free(keys);
    }
    free(t);
}

uint64_t sim_transfer_steps(const struct sim *sim)
{
    return sim->transfer->steps;
}

/* ---- keys ---- */

const struct sim_keys *sim_transfer_keys(const struct sim_node *node, unsigned range)
{
    return node->replica.head ? node->replica.head->ranges[range].keys : NULL;
}

static bool is_importing(const struct sim_node *node, unsigned range)
{
    return node->replica.head && node->replica.head->ranges[range].importing;
}

/* A replica changes its data only by its primary's stream. */
static void keys_set(struct sim_node *node, unsigned range, const struct sim_keys *keys,
                     bool importing)
{
    if (!node->replica.following[0])
        sim_data_append(node, node->sim->transfer->ranges[range].first)->ranges[range] =
            (struct sim_range){keys, importing};
}

uint64_t sim_transfer_key_count(const struct sim_node *node, unsigned slot, uint64_t count)
{
    const struct sim_transfer *t = node->sim->transfer;
    unsigned range = t ? range_of(t, slot) : 0;
    if (!t || range == t->range_count || slot != t->ranges[range].first)
        return count;
    return sim_transfer_keys(node, range) && !is_importing(node, range);
}

/* ---- tasks ---- */

static bool is_alive(const struct end *end)
{
    return end->node->running && end->node->life == end->life;
}

static void wake(struct sim_node *node, uint64_t delay_us)
{
    sim_later(node->sim, node, SIM_TRANSFER, delay_us, 0);
}

static struct task *task_add(struct end *end, enum lane lane, enum task_kind kind,
                             uint64_t delay_us)
{
    struct task **at = &end->tasks[lane];
    while (*at)
        at = &(*at)->next;
    *at = calloc(1, sizeof(**at));
    CHECK(*at);
    (*at)->kind = kind;
    (*at)->at_us = end->node->sim->now_us + delay_us;
    if (is_alive(end))
        wake(end->node, delay_us);
    return *at;
}

/* A node that has restarted answers with a reset. */
static struct task *send_task(struct connection *c, enum side from, enum task_kind kind,
                              const char *text)
{
    struct end *to = &c->ends[!from];
    uint64_t delay_us = sim_net_delay(to->node->sim);
    if (to->node->running && !is_alive(to))
        task_add(&c->ends[from], FROM_PEER, TASK_CLOSED, delay_us);
    struct task *task = task_add(to, FROM_PEER, kind, delay_us);
    snprintf(task->text, sizeof(task->text), "%s", text);
    return task;
}

static void end_close(struct connection *c, enum side side)
{
    if (c->ends[side].open)
        send_task(c, side, TASK_CLOSED, "");
    c->ends[side].open = false;
}

static void report(struct end *end, struct migration_event migration)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_MIGRATION, .migration = migration};
    event.migration.id = end->id;
    event.migration.offset = end->node->replica.offset;
    end->node->sim->transfer->steps++;
    sim_text(end->node->sim, end->node, "migration event %d %s", migration.kind,
             migration.text ? migration.text : "");
    sim_shell_step(end->node, &event);
}

static void report_kind(struct end *end, enum migration_event_kind kind, const char *text)
{
    report(end, (struct migration_event){.kind = kind, .text = text});
}

/* ---- the source ---- */

static void source_obey(struct connection *c, const struct task *task)
{
    struct end *end = &c->ends[SOURCE];
    if (task->order == MIGRATION_CLOSE) {
        end->active = end->paused = false;
        end_close(c, SOURCE);
    } else if (!end->open) {
        return;
    } else if (task->order == MIGRATION_CONNECT) {
        report_kind(end, MIGRATION_CONNECTED, "");
    } else if (task->order == MIGRATION_REQUEST) {
        send_task(c, SOURCE, TASK_ESTABLISH, task->text)->fenced = task->fenced;
    } else if (task->order == MIGRATION_SNAPSHOT) {
        end->active = true;
        send_task(c, SOURCE, TASK_KEYS, "")->keys = sim_transfer_keys(end->node, c->range);
        task_add(end, FROM_CONTROL, TASK_SNAPSHOT_END,
                 sim_random(end->node->sim, 0, SNAPSHOT_LONGEST_US));
    } else if (task->order == MIGRATION_PAUSE) {
        end->paused = true;
        report_kind(end, MIGRATION_PAUSED, "");
    } else {
        send_task(c, SOURCE, TASK_WORD, task->text);
    }
}

static void source_run(struct connection *c, const struct task *task)
{
    struct end *end = &c->ends[SOURCE];
    if (task->kind == TASK_ORDER) {
        source_obey(c, task);
    } else if (!end->open) {
        return;
    } else if (task->kind == TASK_SNAPSHOT_END) {
        send_task(c, SOURCE, TASK_WORD, "SNAPSHOT-EOF");
        report_kind(end, MIGRATION_SNAPSHOT_SENT, "");
    } else if (task->kind == TASK_CLOSED) {
        end->open = false;
        report_kind(end, MIGRATION_BROKEN, "connection lost");
    } else {
        report_kind(end, task->kind == TASK_REPLY ? MIGRATION_REPLY : MIGRATION_MESSAGE,
                    task->text);
    }
}

/* ---- the target ---- */

static void target_obey(struct connection *c, const struct task *task)
{
    struct end *end = &c->ends[TARGET];
    struct sim_node *node = end->node;
    char reply[MIGRATION_TEXT_SIZE];
    if (task->order == MIGRATION_ACCEPT) {
        end->active = true;
        end->heard_us = node->sim->now_us;
        node->sim->transfer->ranges[c->range].deleting &= ~(1u << node->index);
        keys_set(node, c->range, NULL, true);
        send_task(c, TARGET, TASK_REPLY, "+OK");
        wake(node, SECOND);
    } else if (task->order == MIGRATION_REFUSE) {
        snprintf(reply, sizeof(reply), "-%.200s", task->text);
        send_task(c, TARGET, TASK_REPLY, reply);
    } else if (task->order == MIGRATION_SEND) {
        if (end->open)
            send_task(c, TARGET, TASK_WORD, task->text);
    } else {
        bool keeps = task->order == MIGRATION_SUCCEED;
        keys_set(node, c->range, keeps ? sim_transfer_keys(node, c->range) : NULL, false);
        end->active = false;
        end_close(c, TARGET);
        report_kind(end, MIGRATION_ENDED, "");
    }
}

static void establish_report(struct connection *c, const struct task *task)
{
    struct end *end = &c->ends[TARGET];
    struct sim_transfer *t = end->node->sim->transfer;
    uint8_t slots[BUS_SLOTS_SIZE] = {0};
    for (unsigned slot = t->ranges[c->range].first; slot <= t->ranges[c->range].last; slot++)
        bus_slot_set(slots, slot, true);
    end->id = ++t->last_id | MIGRATION_ID_IMPORT;
    report(end, (struct migration_event){.kind = MIGRATION_ESTABLISH,
                                         .source = c->ends[SOURCE].node->id,
                                         .name = task->text,
                                         .slots = slots,
                                         .fenced = task->fenced});
}

static void target_run(struct connection *c, const struct task *task)
{
    struct end *end = &c->ends[TARGET];
    if (task->kind == TASK_ORDER) {
        target_obey(c, task);
        return;
    }
    end->heard_us = end->node->sim->now_us;
    if (!end->open)
        return;
    if (task->kind == TASK_ESTABLISH)
        establish_report(c, task);
    else if (task->kind == TASK_KEYS)
        keys_set(end->node, c->range, task->keys, true);
    else if (task->kind == TASK_WORD)
        report_kind(end, MIGRATION_MESSAGE, task->text);
    else
        end->open = false;
}

/* The lcore sends the target's ACKs, and applies repl-timeout. */
static void target_timers(struct connection *c)
{
    struct end *end = &c->ends[TARGET];
    uint64_t now_us = end->node->sim->now_us;
    if (!end->active)
        return;
    if (now_us - end->heard_us > end->node->config.repl_timeout_s * SECOND)
        end_close(c, TARGET);
    if (!end->open) {
        end->active = false;
        report_kind(end, MIGRATION_BROKEN, "connection lost");
    } else if (now_us >= end->ack_us) {
        if (end->ack_us != 0)
            send_task(c, TARGET, TASK_WORD, "ACK");
        end->ack_us = now_us + SECOND;
        wake(end->node, SECOND);
    }
}

/* ---- a node ---- */

static const struct cluster_view *newest_view(const struct sim_node *node)
{
    const struct sim_published *views = &node->views;
    return (views->count > 0 ? views->items[views->count - 1] : node->lcores[0].view)->view;
}

/* Ends the imports that a promotion or a restart has interrupted. */
static void import_settle(struct sim_node *node)
{
    struct sim_transfer *t = node->sim->transfer;
    const struct cluster_view *view = newest_view(node);
    t->settling &= ~(1u << node->index);
    for (unsigned i = 0; i < t->range_count; i++) {
        unsigned slot = t->ranges[i].first;
        unsigned owner = cluster_view_entry(view, slot) & CLUSTER_VIEW_OWNER;
        bool keep = bus_slot_get(view->incoming, slot) || owner == CLUSTER_VIEW_SELF ||
                    (owner != CLUSTER_VIEW_NONE && owner == view->self_primary);
        if (is_importing(node, i) && bus_slot_get(view->undecided, slot)) {
            t->settling |= 1u << node->index;
            wake(node, RETRY_US);
        } else if (is_importing(node, i)) {
            keys_set(node, i, keep ? sim_transfer_keys(node, i) : NULL, false);
        }
    }
}

static void lane_run(struct connection *c, enum side side, enum lane lane)
{
    struct end *end = &c->ends[side];
    struct sim *sim = end->node->sim;
    unsigned self = end->node->index, peer = c->ends[!side].node->index;
    struct task *task;
    while ((task = end->tasks[lane]) && task->at_us <= sim->now_us && is_alive(end)) {
        bool cut = sim_net_blocked(sim, peer, self) || sim_net_blocked(sim, self, peer);
        if (lane == FROM_PEER && cut && end->open) {
            task->at_us = sim->now_us + 10 * RETRY_US;
            wake(end->node, 10 * RETRY_US);
            return;
        }
        end->tasks[lane] = task->next;
        if (side == SOURCE)
            source_run(c, task);
        else
            target_run(c, task);
        free(task);
    }
}

void sim_transfer_item(struct sim_node *node, const struct sim_item *item)
{
    struct sim_transfer *t = node->sim->transfer;
    uint32_t bit = 1u << node->index;
    if (node->pausing) { /* a manual failover has stopped all writes */
        wake(node, RETRY_US);
        return;
    }
    if (t->settling & bit)
        import_settle(node);
    for (unsigned i = 0; i < t->range_count; i++) {
        if (t->ranges[i].deleting & bit)
            keys_set(node, i, NULL, is_importing(node, i));
        t->ranges[i].deleting &= ~bit;
    }
    for (struct connection *c = t->connections; c; c = c->next) {
        enum side side = c->ends[SOURCE].node == node ? SOURCE : TARGET;
        if (c->ends[side].node != node || !is_alive(&c->ends[side]))
            continue;
        lane_run(c, side, FROM_CONTROL);
        lane_run(c, side, FROM_PEER);
        if (side == TARGET)
            target_timers(c);
    }
}

static void connection_open(struct sim_node *node, const struct migration_order *order)
{
    struct sim *sim = node->sim;
    struct sim_node *target = sim->nodes;
    while (strcmp(target->ip, order->text) != 0)
        target++;
    struct connection *c = calloc(1, sizeof(*c));
    CHECK(c);
    c->ends[SOURCE] = (struct end){.node = node, .life = node->life, .id = order->id, .open = true};
    c->ends[TARGET] = (struct end){.node = target, .life = target->life, .open = target->running};
    c->range = range_of(sim->transfer, bus_slot_next(order->slots, 0, true));
    CHECK(c->range < sim->transfer->range_count);
    c->next = sim->transfer->connections;
    sim->transfer->connections = c;
}

static void order_take(struct sim_node *node, const struct migration_order *order)
{
    struct sim *sim = node->sim;
    if (order->kind == MIGRATION_CONNECT)
        connection_open(node, order);
    for (struct connection *c = sim->transfer->connections; c; c = c->next) {
        struct end *end = &c->ends[order->id & MIGRATION_ID_IMPORT ? TARGET : SOURCE];
        if (end->node != node || !is_alive(end) || end->id != order->id)
            continue;
        struct task *task =
            task_add(end, FROM_CONTROL, TASK_ORDER, sim_random(sim, 1, LCORE_LONGEST_US));
        task->order = order->kind;
        task->fenced = order->fenced;
        snprintf(task->text, sizeof(task->text), "%s", order->text ? order->text : "");
        sim_text(sim, node, "migration order %d %s", order->kind, task->text);
    }
}

void sim_transfer_action(struct sim_node *node, const struct cluster_action *a)
{
    struct sim_transfer *t = node->sim->transfer;
    if (!t)
        return;
    bool order = a->kind == CLUSTER_ACTION_MIGRATION;
    bool deletes = order && a->migration.kind == MIGRATION_DELETE;
    bool module = a->kind == CLUSTER_ACTION_SEND &&
                  bus_load16(a->send.frame->bytes + BUS_AT_TYPE) == BUS_MODULE;
    t->steps +=
        order || module || a->kind == CLUSTER_ACTION_PERSIST || a->kind == CLUSTER_ACTION_VIEW;
    if (deletes || a->kind == CLUSTER_ACTION_DELETE_SLOT) {
        unsigned range = range_of(t, deletes ? a->migration.slot : a->slot);
        if (range < t->range_count)
            t->ranges[range].deleting |= 1u << node->index;
        wake(node, sim_random(node->sim, 1, LCORE_LONGEST_US));
    } else if (order) {
        order_take(node, &a->migration);
    } else if (a->kind == CLUSTER_ACTION_REPLICATE_STOP) {
        t->settling |= 1u << node->index;
        wake(node, 1);
    }
}

void sim_transfer_started(struct sim_node *node)
{
    struct cluster_event event = {.kind = CLUSTER_EVENT_LOADED};
    if (!node->sim->transfer)
        return;
    sim_shell_step(node, &event);
    if (sim_node_is_primary(node))
        import_settle(node);
}

void sim_transfer_stopped(struct sim_node *node, bool silent)
{
    struct sim_transfer *t = node->sim->transfer;
    if (!t)
        return;
    for (unsigned i = 0; i < t->range_count; i++)
        t->ranges[i].deleting &= ~(1u << node->index);
    for (struct connection *c = t->connections; c && !silent; c = c->next)
        for (enum side side = SOURCE; side <= TARGET; side++)
            if (c->ends[side].node == node && is_alive(&c->ends[side]))
                end_close(c, side);
}

/* What was in flight is lost. */
void sim_transfer_break(struct sim *sim)
{
    struct connection *c = sim->transfer->connections;
    for (enum side side = SOURCE; c && side <= TARGET; side++) {
        tasks_free(&c->ends[side].tasks[FROM_PEER]);
        task_add(&c->ends[side], FROM_PEER, TASK_CLOSED, sim_net_delay(sim));
    }
}

/* ---- clients ---- */

bool sim_transfer_serves(const struct sim_node *node, unsigned range, unsigned lcore, bool write)
{
    const struct sim_transfer *t = node->sim->transfer;
    unsigned slot = t->ranges[range].first;
    if (!sim_shell_serves(node, lcore, slot) ||
        cluster_view_entry(node->lcores[lcore].view->view, slot) & CLUSTER_VIEW_HELD)
        return false;
    for (const struct connection *c = t->connections; c && write; c = c->next)
        if (c->range == range && c->ends[SOURCE].node == node && is_alive(&c->ends[SOURCE]) &&
            c->ends[SOURCE].paused)
            return false;
    return !node->replica.following[0];
}

const struct sim_keys *sim_transfer_write(struct sim_node *node, unsigned range)
{
    struct sim_transfer *t = node->sim->transfer;
    const struct sim_keys *old = sim_transfer_keys(node, range);
    struct sim_keys *keys = malloc(sizeof(*keys));
    CHECK(keys);
    *keys = (struct sim_keys){.parent = old, .next = t->keys, .depth = old ? old->depth + 1 : 1};
    t->keys = keys;
    keys_set(node, range, keys, is_importing(node, range));
    for (struct connection *c = t->connections; c; c = c->next) {
        const struct end *end = &c->ends[SOURCE];
        if (c->range == range && end->node == node && is_alive(end) && end->active && end->open)
            send_task(c, SOURCE, TASK_KEYS, "")->keys = keys;
    }
    return keys;
}

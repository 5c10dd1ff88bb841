/* What both ends of a feed share: the connection, messages, sets of slots, and digests.
 * Functions marked [fiber] are as in export_private.h. */
#pragma once
#include "command.h"
#include "export_private.h"
#include "feed.h"
#include "feed_wire.h"
#include "persistence_worker.h"

#define FEED_ARGS_INLINE 64

struct feed_link {
    struct export export;
    /* The feed's entry in CLIENT LIST. Its stream is `sink`, which leads nowhere. NULL: ended. */
    struct session *session;
    struct stream sink;
    char peer[STREAM_NAME_SIZE];
    bool connected, eof;
    uint64_t seed; /* of digests */

    uint8_t *input;
    size_t input_at, input_len, input_size;
    size_t message_max_bytes;
    bool shares_input;   /* a large buffer counts towards the limit for all senders */
    size_t shared_bytes; /* that it has counted */
    uint64_t received_bytes, heard_us;
    struct resp_parser parser;
    struct slice argv[FEED_ARGS_INLINE];
};

static inline struct site_slots *feed_table(const struct worker *w)
{
    return &w->node->persistence->site;
}

/* ---- feed_link.c ---- */

/* For export.stream, whose user is the link. */
extern const struct stream_user_ops feed_stream_ops;
void feed_link_init(struct feed_link *l, const struct export_kind *kind, struct worker *w);
void feed_link_fini(struct feed_link *l);
void feed_out_of_memory(struct feed_link *l);
/* [fiber] Gets the next command, which stays valid until the next call. Returns false if none has
 * arrived, or after a failure. */
bool feed_link_read(struct feed_link *l, struct resp_command *command);
/* Returns true for SITE with that verb and so many further arguments. */
bool feed_message_is(const struct resp_command *command, const char *verb, uint32_t arguments);
/* Queues SITE and the formatted words, which are separated by spaces. Unless slots is NULL, their
 * ranges follow the first word. The caller appends `more` further words. */
void feed_message_put(struct outbuf *out, const struct hash_slot_set *slots, unsigned more,
                      const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Returns true if this node is a primary with its data, in all of its published views. */
bool feed_node_leads(const struct worker *w);

/* ---- feed_slots.c ---- */

void slots_add(struct hash_slot_set *set, const struct hash_slot_set *other);
void slots_remove(struct hash_slot_set *set, const struct hash_slot_set *other);
void slots_keep(struct hash_slot_set *set, const struct hash_slot_set *other);
/* Returns the first member from `slot` on, or SLOTS. */
unsigned slots_next(const struct hash_slot_set *set, unsigned slot);
#define SLOTS_EACH(slot, set) \
    for (unsigned slot = 0; (slot = slots_next(set, slot)) < SLOTS; slot++)

static inline bool slots_any(const struct hash_slot_set *set)
{
    return slots_next(set, 0) < SLOTS;
}

struct cluster_view;
/* Returns the slots that this node's shard owns and is not moving key by key. */
struct hash_slot_set slots_at_rest(const struct cluster_view *view);

/* The slots of a command's keys, and those that it may change. */
struct command_slots {
    struct hash_slot_set all, written;
};
enum { FEED_NO_KEYS = SLOTS, FEED_SEVERAL_SLOTS };
/* Returns the slot of all keys, or one of the above. *several is set with FEED_SEVERAL_SLOTS. */
unsigned feed_command_slot(struct feed_link *l, const struct command *command,
                           const struct slice *argv, uint32_t argc, struct command_slots *several);
/* Returns the arguments for each key of a command that treats each key by itself, or else 0. */
uint32_t feed_command_step(const struct command *command, uint32_t argc);
/* Returns true if the command changes data. */
bool feed_command_writes(const struct command *command);

/* ---- feed_digests.c ---- */

/* A key's writers, or the whole feed, wait for its digest. Above this scrub_entry_cost(), the
 * digest covers only the name, and the key is always sent. */
#define FEED_KEY_COST_MAX (1u << 18)
/* [fiber] if may_yield. The key must be claimed. */
uint64_t feed_key_digest(struct feed_link *l, const struct entry *e, unsigned database,
                         bool may_yield);
struct functions_used;
/* Never returns 0. */
uint64_t feed_functions_digest(const struct functions_used *used);

/* A set of digests, each of which can be taken. All zero is empty. */
struct digest_set {
    uint64_t *cells;
    size_t size, left;
};
/* [fiber] Fills an empty set from little-endian words. */
void digest_set_fill(struct feed_link *l, struct digest_set *set, struct slice words);
bool digest_set_has(const struct digest_set *set, uint64_t digest);
/* Removes the digest. Returns false if the set does not have it. */
bool digest_set_take(struct digest_set *set, uint64_t digest);
/* [fiber] Writes the remaining digests as the last word of a message. */
void digest_set_write(struct feed_link *l, const struct digest_set *set);
void digest_set_free(struct digest_set *set);

/* ---- feed_watch.c ---- */

/* Returns false if the slot may have left this shard since that offset of the log, which would then
 * have the deletion and the import of its keys. */
bool feed_slot_stayed(struct node *node, unsigned slot, uint64_t offset);
/* Logs a stamp (site_slots.h) if an AOF or a replica would get it. Returns whether it has. */
bool feed_log_stamp(struct worker *w);
/* A standby takes a position long after the last stamp of an AOF or a replica for a loss. So the
 * marks' time stops while a stamp is overdue, and output waits until the first stamp after such a
 * gap would survive a power cut. */
bool feed_stamp_is_overdue(const struct worker *w);
bool feed_stamp_awaits_disk(const struct worker *w);
/* Returns the seal that all of these slots have for the generation, or 0. */
uint64_t feed_seal_of(struct site_slots *table, const struct hash_slot_set *slots,
                      uint64_t generation);

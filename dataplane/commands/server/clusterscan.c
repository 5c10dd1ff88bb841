/* CLUSTERSCAN: SCAN over all nodes, in the order of the hash slots.
 *
 * The cursor has Valkey's format, "fingerprint-{tag}-position", so a scan can pass between nodes of
 * both kinds. The tag hashes to the current slot, which lets clients route the cursor like a key.
 * The position within the slot depends on the process's hash seed, which the fingerprint
 * identifies: any other process starts that slot again. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include "cluster_cmd.h"
#include "families.h"
#include "hash_slots.h"
#include "numbers.h"
#include "redirect.h"
#include "scan.h"

#define TAG_LEN 3
#define EMPTY_SLOTS_PER_STEP 32

struct cluster_walk {
    struct scan_walk walk; /* first */
    struct ks_hash_slot_scan scan;
    uint16_t end; /* the slot after the last one to scan */
};

/* ---- cursors ---- */

/* Never 0, which a cursor at the start of a slot has. */
static uint64_t fingerprint(void)
{
    return (uint32_t)key_hash(slice_str("CLUSTERSCAN")) | 1;
}

/* Finds three alphanumeric characters that hash to the slot; every slot has some. The CRC is
 * linear, and different last characters change its low byte differently, so each prefix has at most
 * one candidate. */
static void slot_tag(uint16_t slot, uint8_t tag[TAG_LEN])
{
    static const uint8_t letters[] =
        "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    const unsigned count = sizeof(letters) - 1;
    uint8_t by_low_byte[256] = {0};
    for (unsigned i = 0; i < count; i++)
        by_low_byte[crc16(&letters[i], 1) & 0xff] = letters[i];
    for (unsigned prefix = 0;; prefix++) {
        CHECK(prefix < count * count);
        tag[0] = letters[prefix / count];
        tag[1] = letters[prefix % count];
        tag[2] = 0;
        tag[2] = by_low_byte[(crc16(tag, TAG_LEN) ^ slot) & 0xff];
        if (tag[2] != 0 && crc16(tag, TAG_LEN) % SLOTS == slot)
            return;
    }
}

static size_t cursor_format(const struct scan_walk *walk, char text[SCAN_CURSOR_SIZE])
{
    const struct cluster_walk *w = (const struct cluster_walk *)walk;
    uint8_t tag[TAG_LEN];
    if (w->scan.hash_slot >= w->end)
        return (size_t)snprintf(text, SCAN_CURSOR_SIZE, "0");
    slot_tag(w->scan.hash_slot, tag);
    return (size_t)snprintf(text, SCAN_CURSOR_SIZE, "%" PRIu64 "-{%c%c%c}-%" PRIu64,
                            w->scan.cursor ? fingerprint() : 0, tag[0], tag[1], tag[2],
                            w->scan.cursor);
}

static bool cursor_parse(struct slice text, struct ks_hash_slot_scan *scan)
{
    const uint8_t *end = text.data + text.len;
    const uint8_t *first = text.len > 0 ? memchr(text.data, '-', text.len) : NULL;
    const uint8_t *second = first ? memchr(first + 1, '-', (size_t)(end - first - 1)) : NULL;
    uint64_t origin;
    if (!second || !parse_u64(slice_from(second + 1, (size_t)(end - second - 1)), &scan->cursor))
        return false;
    scan->hash_slot = key_slot(slice_from(first + 1, (size_t)(second - first - 1)));
    if (!parse_u64(slice_from(text.data, (size_t)(first - text.data)), &origin) ||
        origin != fingerprint())
        scan->cursor = 0;
    return true;
}

/* ---- options ---- */

/* *slot is -1 without the option SLOT. Returns false after an error reply. */
static bool options_parse(struct call *c, struct scan_options *options, int64_t *slot)
{
    *slot = -1;
    for (uint32_t i = 2; i < c->argc; i += 2) {
        if (i + 1 == c->argc || !slice_equal_word(c->argv[i], "slot")) {
            if (!scan_option_parse(c, i, options))
                return false;
            if (options->type != OBJ_TYPES)
                continue;
            struct slice name = c->argv[i + 1];
            reply_errorf(c->reply, "ERR unknown type name '%.*s'",
                         (int)(name.len < 128 ? name.len : 128), (const char *)name.data);
        } else if (*slot >= 0) {
            reply_error(c->reply, "ERR SLOT option can only be specified once");
        } else if (parse_i64(c->argv[i + 1], slot) && *slot >= 0 && *slot < SLOTS) {
            continue;
        } else {
            reply_error(c->reply, "ERR Invalid or out of range slot");
        }
        return false;
    }
    return true;
}

/* Limits the walk to one slot. A new scan starts there, and a cursor elsewhere is at its end. */
static void walk_limit(struct cluster_walk *w, uint16_t slot, bool starts)
{
    if (starts)
        w->scan.hash_slot = slot;
    w->end = w->scan.hash_slot == slot && w->end > slot ? (uint16_t)(slot + 1) : 0;
}

/* ---- the walk ---- */

/* Ownership is checked in each step, because it can change between time slices. The reply ends at
 * the first slot that this node cannot scan, and the client's next call gets the redirection. */
static bool walk_step(struct call *c, struct scan_walk *walk,
                      void (*each)(void *arg, const struct entry *e), void *arg)
{
    struct cluster_walk *w = (struct cluster_walk *)walk;
    struct ks_hash_slot_scan *scan = &w->scan;
    char text[REDIRECT_TEXT_SIZE];
    for (unsigned i = 0; i < EMPTY_SLOTS_PER_STEP; i++) {
        if (scan->hash_slot >= w->end || !redirect_check_slot(c, scan->hash_slot, text))
            return false;
        bool empty = ks_hash_slot_count(c->ks->shared, scan->database, scan->hash_slot) == 0;
        if (empty || !ks_hash_slot_scan(c->ks, scan, each, arg)) {
            scan->hash_slot++;
            scan->cursor = 0;
        }
        if (!empty)
            break;
    }
    return true;
}

void cmd_clusterscan(struct call *c)
{
    struct scan_options options = SCAN_OPTIONS_DEFAULT;
    struct cluster_walk w = {{walk_step, cursor_format}, {.database = c->database}, SLOTS};
    bool starts = slice_equal_word(c->argv[1], "0");
    char text[REDIRECT_TEXT_SIZE];
    int64_t slot;
    if (!cluster_is_enabled(c) || !options_parse(c, &options, &slot))
        return;
    if (!starts && !cursor_parse(c->argv[1], &w.scan)) {
        reply_error(c->reply, "ERR Invalid cursor");
        return;
    }
    if (!starts && slot >= 0 && slot != w.scan.hash_slot) {
        reply_error(c->reply, "ERR Cursor slot mismatch with SLOT argument");
        return;
    }
    if (slot >= 0)
        walk_limit(&w, (uint16_t)slot, starts);
    int matching = scan_pattern_slot(options.pattern);
    if (matching >= 0)
        walk_limit(&w, (uint16_t)matching, starts && slot < 0);
    if (starts) { /* any node can answer: the cursor leads to the owner of the first slot */
        reply_array(c->reply, 2);
        reply_bulk(c->reply, slice_from(text, cursor_format(&w.walk, text)));
        reply_array(c->reply, 0);
    } else if (redirect_check_slot(c, w.scan.hash_slot, text)) {
        scan_reply(c, &options, &w.walk);
    } else {
        reply_error(c->reply, text);
    }
}

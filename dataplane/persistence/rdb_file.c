#include "rdb_file.h"
#include "keyhash.h"
#include "rdb_crc.h"
#include "rdb_format.h"
#include "rdb_module.h"

#define VERSION_WITH_CHECKSUM 5
#define HEAD_BYTES 9
#define CHECKSUM_BYTES 8

static void attributes_reset(struct rdb_file *f)
{
    f->expiry_ms = f->idle_s = f->frequency = -1;
}

void rdb_file_init(struct rdb_file *f)
{
    *f = (struct rdb_file){0};
    attributes_reset(f);
}

void rdb_file_fini(struct rdb_file *f)
{
    rdb_string_fini(&f->first);
    rdb_string_fini(&f->second);
}

static enum rdb_result wrong(struct rdb_file *f, enum rdb_result result, const char *error)
{
    f->error = error;
    return result;
}

/* ---- the checksum ---- */

static void sum(struct rdb_file *f, const struct rdb_reader *r)
{
    if (!f->ended)
        f->crc = rdb_crc(f->crc, f->summed_to, (size_t)(r->in.data - f->summed_to));
    f->summed_to = r->in.data;
}

void rdb_file_enter(struct rdb_file *f, const struct rdb_reader *r)
{
    f->summed_to = r->in.data;
}

bool rdb_file_leave(struct rdb_file *f, const struct rdb_reader *r)
{
    sum(f, r);
    return rdb_string_keep(&f->first, &f->name) && rdb_string_keep(&f->second, &f->text);
}

/* The sum of everything before, which is 0 when the writer was told not to make one. */
static enum rdb_result read_end(struct rdb_file *f, struct rdb_reader *r)
{
    uint8_t bytes[CHECKSUM_BYTES];
    uint64_t stated = 0;
    if (!f->ended)
        sum(f, r);
    f->ended = true;
    if (f->version < VERSION_WITH_CHECKSUM)
        return RDB_DONE;
    enum rdb_result result = rdb_read_raw(r, bytes, sizeof(bytes));
    if (result != RDB_DONE)
        return result;
    for (unsigned i = CHECKSUM_BYTES; i-- > 0;)
        stated = stated << 8 | bytes[i];
    if (stated != 0 && stated != f->crc)
        return wrong(f, RDB_INVALID, "checksum mismatch: the file is damaged");
    return RDB_DONE;
}

/* ---- parts ---- */

/* "REDIS0012" or "VALKEY080"; 0: neither. */
static unsigned head_version(const uint8_t head[HEAD_BYTES])
{
    bool valkey = memcmp(head, "VALKEY", 6) == 0;
    unsigned version = 0;
    if (!valkey && memcmp(head, "REDIS", 5) != 0)
        return 0;
    for (unsigned i = valkey ? 6 : 5; i < HEAD_BYTES; i++) {
        if (head[i] < '0' || head[i] > '9')
            return 0;
        version = version * 10 + head[i] - '0';
    }
    return valkey == (version >= RDB_VERSION_VALKEY) ? version : 0;
}

static enum rdb_result read_head(struct rdb_file *f, struct rdb_reader *r)
{
    uint8_t head[HEAD_BYTES];
    enum rdb_result result = rdb_read_raw(r, head, sizeof(head));
    if (result != RDB_DONE)
        return result;
    if (memcmp(head, RDB_COMPRESSED_MAGIC, strlen(RDB_COMPRESSED_MAGIC)) == 0)
        return wrong(
            f, RDB_UNSUPPORTED,
            "the file uses the streaming compression of Valkey 9.2, which this node "
            "cannot load (at the source, set rdbcompression yes and write the file again)");
    f->version = head_version(head);
    return f->version > 0 ? RDB_DONE
                          : wrong(f, RDB_INVALID, "not an RDB file (invalid signature or version)");
}

/* Numbers that nobody needs here: sizes are hints, and not to be trusted. */
static enum rdb_result skip_lengths(struct rdb_reader *r, unsigned count)
{
    enum rdb_result result = RDB_DONE;
    for (uint64_t ignored; count > 0 && result == RDB_DONE; count--)
        result = rdb_read_length(r, &ignored);
    return result;
}

static enum rdb_result read_expiry(struct rdb_file *f, struct rdb_reader *r, unsigned bytes)
{
    uint8_t raw[8];
    uint64_t value = 0;
    enum rdb_result result = rdb_read_raw(r, raw, bytes);
    if (result != RDB_DONE)
        return result;
    for (unsigned i = bytes; i-- > 0;)
        value = value << 8 | raw[i];
    f->expiry_ms = bytes == 4 ? (int64_t)(int32_t)value * 1000 : (int64_t)value;
    return RDB_DONE;
}

static enum rdb_result read_idle(struct rdb_file *f, struct rdb_reader *r)
{
    uint64_t idle_s;
    enum rdb_result result = rdb_read_length(r, &idle_s);
    if (result == RDB_DONE)
        f->idle_s = idle_s < INT64_MAX ? (int64_t)idle_s : INT64_MAX;
    return result;
}

static enum rdb_result read_frequency(struct rdb_file *f, struct rdb_reader *r)
{
    uint8_t frequency;
    enum rdb_result result = rdb_read_byte(r, &frequency);
    if (result == RDB_DONE)
        f->frequency = frequency;
    return result;
}

/* A module's metadata is its ID and a list of typed fields, of which the first is unsigned. */
static enum rdb_result read_module_head(struct rdb_file *f, struct rdb_reader *r)
{
    uint64_t type;
    enum rdb_result result = rdb_read_length(r, &f->module_id);
    if (result == RDB_DONE)
        result = rdb_read_length(r, &type);
    if (result == RDB_DONE)
        result = type == RDB_FIELD_UNSIGNED ? skip_lengths(r, 1) : RDB_INVALID;
    if (result == RDB_DONE)
        f->begun = RDB_ITEM_MODULE;
    return result;
}

static enum rdb_result skip_module_fields(struct rdb_file *f, struct rdb_reader *r)
{
    enum rdb_result result = RDB_DONE;
    while (result == RDB_DONE) {
        struct slice before = r->in, text;
        uint8_t number[8];
        uint64_t type = RDB_FIELD_STRING;
        if (!f->in_module_string)
            result = rdb_read_length(r, &type);
        if (result != RDB_DONE || type == RDB_FIELD_END)
            break;
        if (type == RDB_FIELD_STRING)
            result = rdb_read_string(r, &f->second, &text);
        else if (type == RDB_FIELD_FLOAT || type == RDB_FIELD_DOUBLE)
            result = rdb_read_raw(r, number, type == RDB_FIELD_FLOAT ? 4 : 8);
        else
            result = type <= RDB_FIELD_UNSIGNED ? skip_lengths(r, 1) : RDB_INVALID;
        f->in_module_string = type == RDB_FIELD_STRING && result != RDB_DONE;
        if (result == RDB_MORE && !f->in_module_string)
            r->in = before;
    }
    return result;
}

static enum rdb_result refuse_code(struct rdb_file *f, uint8_t code)
{
    if (code == RDB_OP_HASH_TEMPLATE && f->version > RDB_VERSION_TTL &&
        f->version < RDB_VERSION_VALKEY)
        return wrong(f, RDB_UNSUPPORTED,
                     "the file contains " RDB_HASH_TEMPLATE_TEXT ", which this node cannot load");
    return wrong(f, RDB_UNSUPPORTED,
                 code == RDB_OP_SLOT_MOVE
                     ? "the file contains module metadata for a key, and modules are not supported"
                     : "unknown RDB opcode, probably of a newer version");
}

/* A part without strings, or the begin of an item with some. Takes all of the part or, after
 * RDB_MORE, is called again from its first byte. */
static enum rdb_result read_code(struct rdb_file *f, struct rdb_reader *r, uint8_t code)
{
    switch (code) {
    case RDB_OP_SLOT_INFO:
        return skip_lengths(r, 3);
    case RDB_OP_RESIZE:
        return skip_lengths(r, 2);
    case RDB_OP_SELECT:
        return rdb_read_length(r, &f->database);
    case RDB_OP_EXPIRY_S:
        return read_expiry(f, r, 4);
    case RDB_OP_EXPIRY_MS:
        return read_expiry(f, r, 8);
    case RDB_OP_IDLE:
        return read_idle(f, r);
    case RDB_OP_FREQUENCY:
        return read_frequency(f, r);
    case RDB_OP_MODULE:
        return read_module_head(f, r);
    case RDB_OP_FUNCTION_EARLY:
        return wrong(f, RDB_UNSUPPORTED,
                     "the file contains functions in a format older than Redis 7.0.0");
    case RDB_OP_AUX:
        f->begun = RDB_ITEM_AUX;
        return RDB_DONE;
    case RDB_FUNCTION:
        f->begun = RDB_ITEM_FUNCTION;
        return RDB_DONE;
    case RDB_OP_END:
        f->begun = RDB_ITEM_END;
        return RDB_DONE;
    default:
        if (code == RDB_OP_SLOT_MOVE && f->version >= RDB_VERSION_VALKEY) {
            f->begun = RDB_ITEM_SLOTS;
            return RDB_DONE;
        }
        if (code >= RDB_OP_FIRST)
            return refuse_code(f, code);
        f->begun = RDB_ITEM_KEY;
        f->type = rdb_type_of(f->version, code);
        return RDB_DONE;
    }
}

/* Behind the name of the migration: how many ranges, then the first and last slot of each. */
static enum rdb_result read_slots(struct rdb_file *f, struct rdb_reader *r)
{
    uint64_t ranges;
    enum rdb_result result = rdb_read_length(r, &ranges);
    if (result != RDB_DONE)
        return result;
    f->ranges = ranges;
    return ranges <= SLOTS ? RDB_DONE : RDB_INVALID;
}

static enum rdb_result read_slot_range(struct rdb_file *f, struct rdb_reader *r)
{
    struct slice before = r->in;
    enum rdb_result result = rdb_read_length(r, &f->first_slot);
    if (result == RDB_DONE)
        result = rdb_read_length(r, &f->last_slot);
    if (result == RDB_MORE)
        r->in = before;
    if (result != RDB_DONE)
        return result;
    f->ranges--;
    f->begun = RDB_ITEM_SLOT_RANGE;
    return f->first_slot <= f->last_slot && f->last_slot < SLOTS ? RDB_DONE : RDB_INVALID;
}

/* The strings of the item that has begun. */
static enum rdb_result read_rest(struct rdb_file *f, struct rdb_reader *r)
{
    enum rdb_result result = RDB_DONE;
    if (f->begun == RDB_ITEM_END)
        return read_end(f, r);
    if (f->begun == RDB_ITEM_MODULE)
        return skip_module_fields(f, r);
    if (f->begun == RDB_ITEM_FUNCTION)
        return rdb_read_string(r, &f->second, &f->text);
    if (!f->has_name)
        result = rdb_read_string(r, &f->first, &f->name);
    if (f->begun == RDB_ITEM_KEY || result != RDB_DONE)
        return result;
    f->has_name = true;
    return f->begun == RDB_ITEM_SLOTS ? read_slots(f, r) : rdb_read_string(r, &f->second, &f->text);
}

static enum rdb_result next(struct rdb_file *f, struct rdb_reader *r)
{
    enum rdb_result result = f->version == 0 ? read_head(f, r) : RDB_DONE;
    if (f->ranges > 0)
        return read_slot_range(f, r);
    while (result == RDB_DONE && f->begun == RDB_ITEM_NONE) {
        struct slice before = r->in;
        uint8_t code;
        result = rdb_read_byte(r, &code);
        if (result == RDB_DONE)
            result = read_code(f, r, code);
        if (result == RDB_MORE)
            r->in = before;
    }
    return result == RDB_DONE ? read_rest(f, r) : result;
}

bool rdb_file_is_between_records(const struct rdb_file *f)
{
    bool attributes = f->expiry_ms != -1 || f->idle_s != -1 || f->frequency != -1;
    return f->version != 0 && f->begun == RDB_ITEM_NONE && f->ranges == 0 &&
           (f->item == RDB_ITEM_KEY || !attributes);
}

enum rdb_result rdb_file_next(struct rdb_file *f, struct rdb_reader *r)
{
    if (f->item == RDB_ITEM_KEY)
        attributes_reset(f);
    f->item = RDB_ITEM_NONE;
    if (!f->has_name)
        f->name = slice_from(NULL, 0);
    f->text = slice_from(NULL, 0);
    enum rdb_result result = next(f, r);
    if (result == RDB_DONE) {
        f->item = f->begun;
        f->modules += f->item == RDB_ITEM_MODULE;
        f->begun = RDB_ITEM_NONE;
        f->has_name = false;
    } else if (result == RDB_INVALID && f->error == NULL) {
        f->error = "invalid RDB data";
    }
    return result;
}

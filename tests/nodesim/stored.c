#include "stored.h"
#include "disk.h"
#include "keyhash.h"
#include "rdb_crc.h"
#include "rdb_format.h"
#include "rdb_read.h"

#define AOF_DIRECTORY "/appendonlydir"
#define MANIFEST "appendonly.aof.manifest"
#define COMMANDS_FIELD "\xfa\x11slotwire-commands"
#define LISTPACK_HEADER_BYTES 6
#define CRC_BYTES 8

/* A change of one list. */
struct effect {
    size_t end; /* in the file, of its command or transaction */
    unsigned tag;
    size_t at, len; /* of the appended bytes in `values`; no bytes: the list is deleted */
};

/* What has been parsed of a file. It is extended while the file only grows. */
struct parsed {
    uint64_t overwrites; /* of the inode */
    size_t len;
    struct text effects, values;
    size_t committed; /* the effects whose end is known */
    bool in_transaction, other_database, is_whole_rdb;
};

static void effect_add(struct parsed *p, unsigned tag, const void *bytes, size_t len)
{
    struct effect e = {SIZE_MAX, tag, p->values.len, len};
    text_append(&p->effects, (char *)&e, sizeof(e));
    text_append(&p->values, bytes, len);
}

static void effects_commit(struct parsed *p)
{
    for (; p->committed < p->effects.len / sizeof(struct effect); p->committed++)
        ((struct effect *)p->effects.data)[p->committed].end = p->len;
}

/* Returns TAGS for any other key. */
static unsigned tag_of(struct slice key)
{
    bool is_list = key.len == 7 && key.data[0] == '{' && memcmp(key.data + 2, "}list", 5) == 0;
    return is_list ? (unsigned)(key.data[1] - 'a') : TAGS;
}

/* ---- values ---- */

static void value_parse(struct parsed *p, unsigned tag, uint8_t type, struct slice in)
{
    struct rdb_reader r;
    struct rdb_string string = {0};
    struct slice s;
    uint64_t count = 1, container = 0;
    rdb_reader_init(&r, in);
    r.budget = INT64_MAX;
    effect_add(p, tag, "", 0);
    if (type != RDB_STRING)
        rdb_read_length(&r, &count);
    while (count-- > 0) {
        if (type == RDB_LIST_QUICKLIST_2)
            rdb_read_length(&r, &container);
        if (rdb_read_string(&r, &string, &s) != RDB_DONE)
            break;
        bool packed = container != 0 && s.len > DIGITS;
        if (!packed)
            effect_add(p, tag, s.data, s.len);
        for (size_t at = LISTPACK_HEADER_BYTES + 1; packed && at + DIGITS < s.len; at += DIGITS + 2)
            effect_add(p, tag, s.data + at, DIGITS);
    }
    rdb_string_fini(&string);
}

/* ---- commands ---- */

/* Takes a line such as "$12". Returns false if it is incomplete or malformed. */
static bool length_take(const struct text *file, size_t *at, char type, size_t *value)
{
    if (*at >= file->len || file->data[(*at)++] != type)
        return false;
    for (*value = 0; *at < file->len && file->data[*at] >= '0' && file->data[*at] <= '9'; ++*at)
        *value = *value * 10 + (size_t)(file->data[*at] - '0');
    return (*at += 2) <= file->len && file->data[*at - 1] == '\n';
}

static bool deletes(const struct parsed *p, const struct slice *words, size_t count, unsigned tag)
{
    char letter = (char)('a' + tag);
    if (count > 2 && slice_equal_word(words[1], "flushslot"))
        return (unsigned)atoi((char *)words[2].data) == key_slot(slice_from(&letter, 1));
    if (slice_equal_word(words[0], "del") || slice_equal_word(words[0], "unlink"))
        while (--count > 0)
            if (tag_of(words[count]) == tag)
                return true;
    return slice_equal_word(words[0], "flushall") ||
           (slice_equal_word(words[0], "flushdb") && !p->other_database);
}

static void command_apply(struct parsed *p, const struct slice *words, size_t count)
{
#define IS(name) slice_equal_word(words[0], name)
    if (IS("multi") || IS("exec"))
        p->in_transaction = IS("multi");
    if (IS("select"))
        p->other_database = words[1].data[0] != '0';
    for (unsigned tag = 0; tag < TAGS; tag++)
        if (deletes(p, words, count, tag))
            effect_add(p, tag, "", 0);
    unsigned tag = count > 2 && !p->other_database ? tag_of(words[1]) : TAGS;
    if (tag == TAGS)
        return;
    if (IS("set"))
        effect_add(p, tag, "", 0);
    if (IS("restore"))
        value_parse(p, tag, words[3].data[0], slice_from(words[3].data + 1, words[3].len - 1));
    if (IS("set") || IS("append"))
        effect_add(p, tag, words[2].data, words[2].len);
    for (size_t i = 2; i < count && IS("rpush"); i++)
        effect_add(p, tag, words[i].data, words[i].len);
#undef IS
}

/* Skips annotations, and takes the number of words. */
static bool command_begin(struct parsed *p, const struct text *file, size_t *at, size_t *count)
{
    for (const char *end; *at < file->len && file->data[*at] == '#'; p->len = *at) {
        if ((end = memchr(file->data + *at, '\n', file->len - *at)) == NULL ||
            memchr(file->data + *at, '\0', (size_t)(end - file->data) - *at) != NULL)
            return false;
        *at = (size_t)(end + 1 - file->data);
    }
    return length_take(file, at, '*', count) && *count > 0;
}

static void commands_parse(struct parsed *p, const struct text *file)
{
    static struct text words;
    if (file->data == NULL)
        return;
    for (size_t at = p->len, count, len; command_begin(p, file, &at, &count);) {
        for (words.len = 0; words.len < count * sizeof(struct slice);) {
            if (!length_take(file, &at, '$', &len) || at + len + 2 > file->len ||
                file->data[at + len + 1] != '\n')
                return;
            struct slice word = slice_from(file->data + at, len);
            text_append(&words, (char *)&word, sizeof(word));
            at += len + 2;
        }
        p->len = at;
        command_apply(p, (struct slice *)words.data, count);
        if (!p->in_transaction)
            effects_commit(p);
    }
}

/* ---- RDB files ---- */

/* Returns `end` if the text does not occur. */
static const uint8_t *search(const uint8_t *from, const uint8_t *end, const char *text)
{
    const uint8_t *at = memmem(from, (size_t)(end - from), text, strlen(text));
    return at != NULL ? at : end;
}

/* The payload of a resync by slot has a stream of commands in auxiliary fields. Returns the end of
 * this one. */
static const uint8_t *field_parse(struct parsed *p, struct text *stream, const uint8_t *at,
                                  const uint8_t *end)
{
    struct rdb_reader r;
    struct rdb_string string = {0};
    struct slice s;
    rdb_reader_init(&r, slice_from(at, (size_t)(end - at)));
    r.budget = INT64_MAX;
    CHECK(rdb_read_string(&r, &string, &s) == RDB_DONE);
    if (s.len > 0)
        text_append(stream, (char *)s.data, s.len);
    commands_parse(p, stream);
    rdb_string_fini(&string);
    return r.in.data;
}

/* Short names are never compressed, and no value contains these, so a search finds their records.
 */
static void rdb_parse(struct parsed *p, const struct text *file)
{
    const uint8_t *at = (uint8_t *)file->data, *end = at + file->len;
    struct text stream = {0};
    p->is_whole_rdb = file->len > 2 * CRC_BYTES && rdb_crc(0, at, file->len - CRC_BYTES) ==
                                                       rdb_load_le(end - CRC_BYTES, CRC_BYTES);
    while (p->is_whole_rdb && at < end) {
        const uint8_t *field = search(at, end, COMMANDS_FIELD);
        for (; (at = search(at, field, "}list")) < field; at++)
            if (at[-3] == 7)
                value_parse(p, tag_of(slice_from(at - 2, 7)), at[-4],
                            slice_from(at + 5, (size_t)(end - at) - 5));
        if (field < end)
            at = field_parse(p, &stream, field + strlen(COMMANDS_FIELD), end);
    }
    free(stream.data);
    p->len = file->len;
    p->committed = 0;
    effects_commit(p);
}

/* ---- files ---- */

static const struct parsed *file_parse(struct inode *file, bool is_rdb)
{
    if (file->parsed == NULL)
        file->parsed = calloc(1, sizeof(struct parsed));
    struct parsed *p = file->parsed;
    if (p->overwrites != file->overwrites || (is_rdb && p->len != file->data.len)) {
        free(p->effects.data);
        free(p->values.data);
        *p = (struct parsed){.overwrites = file->overwrites};
    }
    if (p->len < file->data.len)
        (is_rdb ? rdb_parse : commands_parse)(p, &file->data);
    return p;
}

/* One state in which a crash can leave a directory. */
struct view {
    const struct disk *disk;
    const char *directory;
    enum crash crash;
    size_t changes; /* of names, that survive although they are unsynced */
};

static struct inode *file_find(const struct view *v, const char *subdirectory, const char *name)
{
    char path[PATH_SIZE];
    int len = snprintf(path, sizeof(path), "%s%s", v->directory, subdirectory);
    if (len > 0 && disk_find_after(v->disk, v->changes, path) == NULL)
        return NULL;
    snprintf(path + len, sizeof(path) - (size_t)len, "/%s", name);
    return disk_find_after(v->disk, v->changes, path);
}

static size_t length_after(const struct inode *file, enum crash crash)
{
    return crash == AFTER_KILL ? file->data.len : inode_durable_len(file);
}

/* Returns false unless the whole file survives. */
static bool file_apply(const struct view *v, struct inode *file, bool is_rdb, unsigned tag,
                       struct text *list)
{
    const struct parsed *p = file_parse(file, is_rdb);
    const struct effect *e = (struct effect *)p->effects.data;
    size_t len = length_after(file, v->crash);
    // NOLINTNEXTLINE(*NullDereference): nothing is committed without effects
    for (size_t i = 0; i < p->committed && e[i].end <= len; i++) {
        if (e[i].tag == tag && e[i].len == 0)
            list->len = 0;
        else if (e[i].tag == tag)
            text_append(list, p->values.data + e[i].at, e[i].len);
    }
    return len == file->data.len && len == p->len && (!is_rdb || p->is_whole_rdb);
}

static const char *rdb_read(const struct view *v, unsigned tag, struct text *list)
{
    struct inode *file = file_find(v, "", "dump.rdb");
    return file == NULL || file_apply(v, file, true, tag, list) ? NULL : "dump.rdb is incomplete";
}

/* Nothing counts after the first byte that is missing. */
static const char *aof_read(const struct view *v, unsigned tag, struct text *list)
{
    static char damage[2 * PATH_SIZE];
    const struct inode *manifest = file_find(v, AOF_DIRECTORY, MANIFEST);
    if (manifest == NULL)
        return NULL;
    if (manifest->data.len == 0 || length_after(manifest, v->crash) < manifest->data.len)
        return "the manifest is incomplete";
    char *rest = strndupa(manifest->data.data, manifest->data.len), name[100], type;
    bool whole = true;
    for (char *line; (line = strsep(&rest, "\n")) != NULL;) {
        if (sscanf(line, "file %99s seq %*u type %c", name, &type) != 2 || type == 'h')
            continue;
        struct inode *file = file_find(v, AOF_DIRECTORY, name);
        whole = whole && file != NULL && file_apply(v, file, type == 'b', tag, list);
        if (file == NULL || (type == 'b' && !whole)) {
            snprintf(damage, sizeof(damage), "%s is %s", name, file ? "incomplete" : "missing");
            return damage;
        }
    }
    return NULL;
}

typedef const char *reader(const struct view *v, unsigned tag, struct text *list);

/* Keeps the prefix that the list has however many of the unsynced names survive. */
static const char *worst_read(struct view v, reader *read, unsigned tag, struct text *list)
{
    static struct text other;
    v.changes = disk_unsynced_changes(v.disk);
    list->len = 0;
    const char *damage = read(&v, tag, list);
    while (v.crash == AFTER_POWER_CUT && damage == NULL && v.changes-- > 0) {
        size_t same = other.len = 0;
        damage = read(&v, tag, &other);
        while (same < smaller(list->len, other.len) && list->data[same] == other.data[same])
            same++;
        list->len = same;
    }
    list->len = damage == NULL ? list->len - list->len % DIGITS : 0;
    return damage;
}

/* While the node moves its files, either directory will do. */
static const char *best_read(const struct server *n, enum crash crash, reader *read, unsigned tag,
                             struct text *list)
{
    struct view old = {n->host->disk, n->directory, crash, 0}, next = old;
    const char *damage = worst_read(old, read, tag, list);
    size_t old_len = list->len;
    if ((next.directory = n->next_directory) == NULL)
        return damage;
    damage = worst_read(next, read, tag, list);
    return list->len >= old_len ? damage : worst_read(old, read, tag, list);
}

const char *stored_in_aof(const struct server *n, enum crash crash, unsigned tag, struct text *list)
{
    return best_read(n, crash, aof_read, tag, list);
}

const char *stored_in_rdb(const struct server *n, enum crash crash, unsigned tag, struct text *list)
{
    return best_read(n, crash, rdb_read, tag, list);
}

const char *stored_nodes_conf(const struct server *n, enum crash crash)
{
    static struct text text;
    const struct inode *file = crash == AFTER_KILL
                                   ? disk_find(n->host->disk, "/nodes.conf")
                                   : disk_find_after(n->host->disk, 0, "/nodes.conf");
    if (file == NULL && n->files_lost)
        file = n->deleted_conf;
    if (file == NULL || file->data.len == 0)
        return NULL;
    text.len = 0;
    text_append(&text, file->data.data, length_after(file, crash));
    return text.data;
}

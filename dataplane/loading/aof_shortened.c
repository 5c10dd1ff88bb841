#include "aof_shortened.h"
#include <fcntl.h>
#include <unistd.h>
#include "aof_covers.h"
#include "aof_move.h"
#include "rdb_format.h"
#include "rdb_read.h"

constexpr size_t HEAD_BYTES = 4096; /* the history is among the first auxiliary fields */
constexpr size_t MAGIC_BYTES = sizeof("REDIS0010") - 1;

static struct copy_history aux_history(struct slice fields)
{
    struct rdb_reader reader;
    struct rdb_string string = {0};
    struct copy_history history = {0};
    struct slice text;
    uint8_t opcode;
    rdb_reader_init(&reader, fields);
    reader.string_max = HEAD_BYTES;
    while (history.count == 0 && rdb_read_byte(&reader, &opcode) == RDB_DONE &&
           opcode == RDB_OP_AUX && rdb_read_string(&reader, &string, &text) == RDB_DONE) {
        bool is_history = slice_equal(text, slice_str(SYNCED_HISTORY_AUX));
        if (rdb_read_string(&reader, &string, &text) != RDB_DONE)
            break;
        if (is_history)
            history = copy_history_parse(text);
    }
    rdb_string_fini(&string);
    return history;
}

static struct copy_history rdb_history(const char *path)
{
    uint8_t head[HEAD_BYTES];
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (fd < 0)
        return (struct copy_history){0};
    ssize_t len = read(fd, head, sizeof(head));
    close(fd);
    if (len <= (ssize_t)MAGIC_BYTES)
        return (struct copy_history){0};
    return aux_history(slice_from(head + MAGIC_BYTES, (size_t)len - MAGIC_BYTES));
}

bool aof_is_shortened(const struct aof *a, const struct copy_history *loaded)
{
    char name[AOF_SUFFIXED_SIZE];
    struct aof_covers covers;
    if (!aof_covers_read(a->folder_fd, aof_name_with(a, AOF_COVERS_SUFFIX, name), &covers) ||
        covers.fingerprints[0] != aof_rdb_fingerprint(AT_FDCWD, a->saved))
        return false;
    const struct copy_history saved = rdb_history(a->saved);
    /* A replica may have accepted an older copy since the save. */
    return saved.is_primary && history_compare(&saved, loaded) == HISTORY_AHEAD &&
           !history_is_overruled(&saved, loaded);
}

#include "rdb_module.h"
#include <string.h>

static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

void rdb_module_name(uint64_t id, char name[RDB_MODULE_NAME_SIZE])
{
    id >>= RDB_MODULE_VERSION_BITS;
    for (unsigned i = RDB_MODULE_NAME_SIZE - 1; i-- > 0; id >>= 6)
        name[i] = letters[id & 63];
    name[RDB_MODULE_NAME_SIZE - 1] = '\0';
}

void rdb_module_write_id(struct rdb_writer *w, const char *name, unsigned version)
{
    uint64_t id = 0;
    for (; *name; name++)
        id = id << 6 | (uint64_t)(strchr(letters, *name) - letters);
    rdb_write_length(w, id << RDB_MODULE_VERSION_BITS | version);
}

void rdb_module_write_field(struct rdb_writer *w, enum rdb_field field)
{
    rdb_write_length(w, field);
}

void rdb_module_write_unsigned(struct rdb_writer *w, uint64_t value)
{
    rdb_module_write_field(w, RDB_FIELD_UNSIGNED);
    rdb_write_length(w, value);
}

void rdb_module_write_double(struct rdb_writer *w, double value)
{
    rdb_module_write_field(w, RDB_FIELD_DOUBLE);
    rdb_write_double(w, value);
}

enum rdb_result rdb_module_read_field(struct rdb_reader *r, enum rdb_field field)
{
    uint64_t found;
    enum rdb_result result = rdb_read_length(r, &found);
    return result == RDB_DONE && found != field ? RDB_INVALID : result;
}

enum rdb_result rdb_module_read_unsigned(struct rdb_reader *r, uint64_t *value)
{
    struct slice before = r->in;
    enum rdb_result result = rdb_module_read_field(r, RDB_FIELD_UNSIGNED);
    if (result == RDB_DONE)
        result = rdb_read_length(r, value);
    if (result == RDB_MORE)
        r->in = before;
    return result;
}

enum rdb_result rdb_module_read_double(struct rdb_reader *r, double *value)
{
    struct slice before = r->in;
    enum rdb_result result = rdb_module_read_field(r, RDB_FIELD_DOUBLE);
    if (result == RDB_DONE)
        result = rdb_read_double(r, value);
    if (result == RDB_MORE)
        r->in = before;
    return result;
}

#include "rdb_frozen.h"
#include "rdb_hash.h"

struct rdb_value rdb_value_frozen(struct frozen *f)
{
    const struct frozen_info *info = frozen_info(f);
    bool is_whole = info->copy && info->type != OBJ_STREAM;
    return (struct rdb_value){
        .type = info->type, .object = info->copy, .frozen = is_whole ? NULL : f};
}

uint8_t rdb_frozen_type(const struct rdb_value *v)
{
    const struct frozen_info *info = frozen_info(v->frozen);
    switch (v->type) {
    case OBJ_LIST:
        return RDB_LIST_QUICKLIST_2;
    case OBJ_SET:
        return RDB_SET;
    case OBJ_ZSET:
        return RDB_ZSET_2;
    case OBJ_HASH:
        return info->first_expiry_ms == INT64_MAX ? RDB_HASH : rdb_hash_type(v->dialect);
    default:
        if (v->dialect == RDB_FOR_VALKEY)
            return RDB_STREAM_LISTPACKS_2;
        if (info->has_released)
            return RDB_STREAM_LISTPACKS_5;
        return xstream_uses_idmp(v->object) ? RDB_STREAM_LISTPACKS_4 : RDB_STREAM_LISTPACKS_2;
    }
}

enum frozen_step rdb_frozen_next(struct rdb_encoder *e, struct rdb_writer *w)
{
    const struct frozen_info *info = frozen_info(e->value.frozen);
    bool has_ttls = info->first_expiry_ms != INT64_MAX;
    bool ttl_precedes = has_ttls && e->value.dialect == RDB_FOR_REDIS;
    if (!e->started && ttl_precedes)
        rdb_hash_write_time(w, info->first_expiry_ms);
    if (!e->started)
        rdb_write_length(w, info->items);
    /* These follow the strings of the previous item. */
    if (e->has_item && info->type == OBJ_ZSET)
        rdb_write_double(w, e->item.score);
    if (e->has_item && has_ttls && e->value.dialect == RDB_FOR_VALKEY)
        rdb_hash_write_time(w, e->item.expiry_ms);
    enum frozen_step step = frozen_next(e->value.frozen, &e->item);
    e->has_item = step == FROZEN_ITEM;
    if (e->has_item && ttl_precedes)
        rdb_hash_write_offset(w, e->item.expiry_ms, info->first_expiry_ms);
    return step;
}

/* Interns Lua's strings, in place of its own luaS_newlstr().
 *
 * Lua keeps one copy of each string, in a hash table. Version 5.1 hashes at most 32 bytes of a
 * string, so values that differ only elsewhere share one chain, and reading n of them takes n * n /
 * 2 comparisons. Its API offers no way around that. The linker therefore sends Lua's calls of
 * luaS_newlstr() here (meson.build). Lua still resizes the table and frees the strings.
 *
 * No hash has a secret seed: pairs() must visit a table in the same order on every node. Short
 * strings keep Lua's hash, so that this order is also the same as in Redis.
 *
 * Owner: the thread of the state. */
#include <limits.h>
#include <lua.h>
#include <stdint.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>
#include "hot.h"
#include "lua_layout.h"

/* Lua's hash covers every byte of shorter strings. */
#define LONG_STRING_BYTES 32
#define HINT_BITS 9

struct layout_string *__wrap_luaS_newlstr(lua_State *L, const char *bytes, size_t len);

static struct layout_string **chain_of(const struct layout_shared *shared, uint32_t hash)
{
    return &shared->chains[hash & (shared->size - 1)];
}

/* Returns NULL if no string has these bytes and this hash. */
static hot_inline struct layout_string *find(const struct layout_shared *shared, const char *bytes,
                                             size_t len, uint32_t hash)
{
    struct layout_string *string = *chain_of(shared, hash);
    while (string && (string->hash != hash || string->len != len ||
                      (len > 0 && memcmp(string->bytes, bytes, len) != 0)))
        string = string->next;
    /* Revives a dead string that the collector has not swept yet. */
    if (string && string->color & LAYOUT_WHITES & ~shared->live_white)
        string->color ^= LAYOUT_WHITES;
    return string;
}

/* May raise a memory error. */
static struct layout_string *intern(lua_State *L, const char *bytes, size_t len, uint32_t hash)
{
    struct layout_shared *shared = layout_thread(L)->shared;
    struct layout_string *string = find(shared, bytes, len, hash);
    if (string)
        return string;
    string = luaM_realloc_(L, NULL, 0, sizeof(*string) + len + 1);
    *string = (struct layout_string){.next = *chain_of(shared, hash),
                                     .type = LUA_TSTRING,
                                     .color = shared->live_white & LAYOUT_WHITES,
                                     .hash = hash,
                                     .len = len};
    if (len > 0)
        memcpy(string->bytes, bytes, len);
    string->bytes[len] = '\0';
    *chain_of(shared, hash) = string;
    if (++shared->count > shared->size && shared->size < INT_MAX / 2)
        luaS_resize(L, (int)(2 * shared->size));
    return string;
}

static uint32_t short_hash(const char *bytes, size_t len)
{
    uint32_t hash = (uint32_t)len;
    for (; len > 0; len--)
        hash ^= (hash << 5) + (hash >> 2) + (uint8_t)bytes[len - 1];
    return hash;
}

/* short_hash() takes four cycles per byte, and scripts see the same key and field names in every
 * run. Returns the cell with the hash of the last string that had the same ends. It is only a hint:
 * find() compares the bytes. len must be at least 8. */
static uint32_t *hint_of(const char *bytes, size_t len)
{
    static thread_local uint32_t hints[1 << HINT_BITS];
    const uint64_t mixer = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t first, last;
    memcpy(&first, bytes, sizeof(first));
    memcpy(&last, bytes + len - sizeof(last), sizeof(last));
    return &hints[((first + len) * mixer ^ last) * mixer >> (64 - HINT_BITS)];
}

static hot_noinline struct layout_string *intern_long(lua_State *L, const char *bytes, size_t len)
{
    return intern(L, bytes, len, (uint32_t)XXH3_64bits(bytes, len));
}

static hot_noinline struct layout_string *intern_hinted(lua_State *L, const char *bytes, size_t len)
{
    uint32_t *hint = hint_of(bytes, len);
    struct layout_string *string = find(layout_thread(L)->shared, bytes, len, *hint);
    if (string)
        return string;
    *hint = short_hash(bytes, len);
    return intern(L, bytes, len, *hint);
}

__attribute__((used)) struct layout_string *__wrap_luaS_newlstr(lua_State *L, const char *bytes,
                                                                size_t len)
{
    if (len < sizeof(uint64_t))
        return intern(L, bytes, len, short_hash(bytes, len));
    if (len < LONG_STRING_BYTES)
        return intern_hinted(L, bytes, len);
    return intern_long(L, bytes, len);
}

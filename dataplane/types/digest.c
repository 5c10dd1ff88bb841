#include "digest.h"
#include <arpa/inet.h>
/* The EVP functions allocate for each hash, so that they can fail; these do not. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>
#include <stdlib.h>
#include "bigstr.h"
#include "check.h"
#include "hash.h"
#include "list.h"
#include "set.h"
#include "xstream.h"
#include "zset.h"

/* One hash costs about as much as so many elements elsewhere. */
#define SHA1_ELEMENTS 4
/* Of long ones: so many bytes cost as much as an element, and others may run after every piece. */
#define SHA1_BYTES_PER_ELEMENT 64
#define SHA1_PIECE_BYTES 16384

struct digester {
    SHA_CTX context;
    const struct pace *pace; /* of the value at hand */
};

struct digester *digester_new(void)
{
    return calloc(1, sizeof(struct digester));
}

void digester_free(struct digester *dg)
{
    free(dg);
}

static void sha1_begin(struct digester *dg)
{
    SHA1_Init(&dg->context);
}

static void sha1_add(struct digester *dg, struct slice bytes)
{
    while (bytes.len >= SHA1_PIECE_BYTES) {
        SHA1_Update(&dg->context, bytes.data, SHA1_PIECE_BYTES);
        bytes = slice_from(bytes.data + SHA1_PIECE_BYTES, bytes.len - SHA1_PIECE_BYTES);
        pace_step(dg->pace, SHA1_PIECE_BYTES / SHA1_BYTES_PER_ELEMENT);
    }
    SHA1_Update(&dg->context, bytes.data, bytes.len);
}

static struct digest sha1_end(struct digester *dg)
{
    struct digest d;
    SHA1_Final(d.bytes, &dg->context);
    return d;
}

static struct digest sha1_of(struct digester *dg, struct slice bytes)
{
    sha1_begin(dg);
    sha1_add(dg, bytes);
    return sha1_end(dg);
}

static void digest_xor_hash(struct digest *d, const struct digest *hash)
{
    for (unsigned i = 0; i < DIGEST_BYTES; i++)
        d->bytes[i] ^= hash->bytes[i];
}

static void digest_xor(struct digester *dg, struct digest *d, struct slice bytes)
{
    struct digest hash = sha1_of(dg, bytes);
    digest_xor_hash(d, &hash);
}

static void digest_mix_hash(struct digester *dg, struct digest *d, const struct digest *hash)
{
    digest_xor_hash(d, hash);
    *d = sha1_of(dg, slice_from(d->bytes, DIGEST_BYTES));
}

static void digest_mix(struct digester *dg, struct digest *d, struct slice bytes)
{
    struct digest hash = sha1_of(dg, bytes);
    digest_mix_hash(dg, d, &hash);
}

static void digest_mix_u32(struct digester *dg, struct digest *d, uint32_t value)
{
    uint32_t big_endian = htonl(value);
    digest_mix(dg, d, slice_from(&big_endian, sizeof(big_endian)));
}

static void mix_string(struct digester *dg, struct digest *d, const struct entry *e)
{
    const struct bigstr *big = entry_big(e);
    if (!big) {
        digest_mix(dg, d, entry_string(e));
        return;
    }
    sha1_begin(dg);
    size_t at = 0;
    for (struct slice piece = bigstr_peek(big, 0); piece.len > 0; piece = bigstr_peek(big, at)) {
        sha1_add(dg, piece);
        pace_step(dg->pace, (uint32_t)(piece.len % SHA1_PIECE_BYTES) / SHA1_BYTES_PER_ELEMENT);
        at += piece.len;
    }
    struct digest hash = sha1_end(dg);
    digest_mix_hash(dg, d, &hash);
}

static void mix_list(struct digester *dg, struct digest *d, const void *list,
                     const struct pace *pace)
{
    char text[NUMBER_TEXT_SIZE];
    struct list_view view;
    const struct quicklist *q = list_elements(list, &view);
    for (struct quicklist_pos at = quicklist_seek(q, 0); at.node; at = quicklist_next(at)) {
        digest_mix(dg, d, quicklist_get(at, text));
        pace_step(pace, SHA1_ELEMENTS);
    }
}

static void mix_set(struct digester *dg, struct digest *d, const struct set *s,
                    const struct pace *pace)
{
    struct set_iter it;
    struct slice member;
    set_iter_init(&it, s);
    while (set_iter_next(&it, &member)) {
        digest_xor(dg, d, member);
        pace_step(pace, SHA1_ELEMENTS);
    }
}

static void mix_hash(struct digester *dg, struct digest *d, const struct hash *h,
                     const struct pace *pace)
{
    struct hash_iter it;
    struct hash_item item;
    hash_iter_init(&it, h);
    while (hash_iter_next(&it, &item)) {
        struct digest pair = {{0}};
        digest_mix(dg, &pair, item.field);
        digest_mix(dg, &pair, item.value);
        if (hash_has_times(h) && hash_time(h, item.field) != EXPIRY_NONE)
            digest_xor(dg, &pair, slice_str("!!hexpire!!"));
        digest_xor(dg, d, slice_from(pair.bytes, DIGEST_BYTES));
        pace_step(pace, 5 * SHA1_ELEMENTS);
    }
}

static void mix_zset(struct digester *dg, struct digest *d, const struct zset *z,
                     const struct pace *pace)
{
    struct zset_iter it;
    struct zset_item item;
    char text[DOUBLE_TEXT_SIZE];
    zset_iter_init(&it, z, 0, false);
    while (zset_iter_next(&it, &item)) {
        struct digest pair = {{0}};
        digest_mix(dg, &pair, item.member);
        digest_mix(dg, &pair, slice_from(text, format_double(text, item.score)));
        digest_xor(dg, d, slice_from(pair.bytes, DIGEST_BYTES));
        pace_step(pace, 5 * SHA1_ELEMENTS);
    }
}

static void mix_stream(struct digester *dg, struct digest *d, const struct xstream *s,
                       const struct pace *pace)
{
    struct xstream_iter it;
    struct xstream_entry e;
    xstream_iter_init(&it, s, XSTREAM_ID_ZERO, XSTREAM_ID_MAX, false);
    it.pace = pace;
    while (xstream_iter_next(&it, &e)) {
        char id[2 * NUMBER_TEXT_SIZE];
        struct xstream_fields fields;
        struct xstream_field f;
        size_t len = format_u64(id, e.id.ms);
        id[len++] = '.';
        len += format_u64(id + len, e.id.seq);
        digest_mix(dg, d, slice_from(id, len));
        xstream_fields_init(&fields, &e);
        while (xstream_fields_next(&fields, &f)) {
            digest_mix(dg, d, f.name);
            digest_mix(dg, d, f.value);
            pace_step(pace, 2 * SHA1_ELEMENTS);
        }
    }
}

static void mix_value(struct digester *dg, struct digest *d, const struct entry *e,
                      const struct pace *pace)
{
    digest_mix_u32(dg, d, entry_type(e));
    switch (entry_type(e)) {
    case OBJ_STRING:
        mix_string(dg, d, e);
        break;
    case OBJ_LIST:
        mix_list(dg, d, entry_object(e), pace);
        break;
    case OBJ_SET:
        mix_set(dg, d, entry_object(e), pace);
        break;
    case OBJ_STREAM:
        mix_stream(dg, d, entry_object(e), pace);
        break;
    case OBJ_ZSET:
        mix_zset(dg, d, entry_object(e), pace);
        break;
    default:
        CHECK(entry_type(e) == OBJ_HASH);
        mix_hash(dg, d, entry_object(e), pace);
        break;
    }
    if (entry_expiry_ms(e) != EXPIRY_NONE)
        digest_xor(dg, d, slice_str("!!expire!!"));
}

struct digest digest_value(struct digester *dg, const struct entry *e, const struct pace *pace)
{
    struct digest d = {{0}};
    dg->pace = pace;
    mix_value(dg, &d, e, pace);
    dg->pace = NULL;
    return d;
}

void digest_database_begin(struct digester *dg, struct digest *all, uint32_t database)
{
    digest_mix_u32(dg, all, database);
}

void digest_dataset_add(struct digester *dg, struct digest *all, const struct entry *e,
                        const struct pace *pace)
{
    struct digest d = {{0}};
    dg->pace = pace;
    digest_mix(dg, &d, entry_key(e));
    mix_value(dg, &d, e, pace);
    dg->pace = NULL;
    digest_xor(dg, all, slice_from(d.bytes, DIGEST_BYTES));
}

void digest_text(const struct digest *d, char text[DIGEST_TEXT_SIZE])
{
    static const char digits[] = "0123456789abcdef";
    for (unsigned i = 0; i < DIGEST_BYTES; i++) {
        text[2 * i] = digits[d->bytes[i] >> 4];
        text[2 * i + 1] = digits[d->bytes[i] & 15];
    }
    text[2 * DIGEST_BYTES] = '\0';
}

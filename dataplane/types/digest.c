#include "digest.h"
#include <arpa/inet.h>
/* The EVP functions allocate for each hash, so that they can fail; these do not. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/sha.h>
#include <stdlib.h>
#include "bigstr.h"
#include "check.h"
#include "digest_sink.h"

/* One hash costs about as much as so many elements elsewhere. */
#define SHA1_ELEMENTS 4
/* Of long ones: so many bytes cost as much as an element, and others may run after every piece. */
#define SHA1_BYTES_PER_ELEMENT 64
#define SHA1_PIECE_BYTES 16384

struct digester {
    SHA_CTX context;
    struct digest_sink sink; /* with the pace of the current value */
    struct digest value;     /* of that value, so far */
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
        pace_step(dg->sink.pace, SHA1_PIECE_BYTES / SHA1_BYTES_PER_ELEMENT);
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
        pace_step(dg->sink.pace, (uint32_t)(piece.len % SHA1_PIECE_BYTES) / SHA1_BYTES_PER_ELEMENT);
        at += piece.len;
    }
    struct digest hash = sha1_end(dg);
    digest_mix_hash(dg, d, &hash);
}

static struct digester *digester_of(struct digest_sink *sink)
{
    return container_from(sink, struct digester, sink);
}

static void sink_bytes(struct digest_sink *sink, struct slice bytes)
{
    digest_mix(digester_of(sink), &digester_of(sink)->value, bytes);
    pace_step(sink->pace, SHA1_ELEMENTS);
}

static void sink_number(struct digest_sink *sink, uint64_t number)
{
    sink_bytes(sink, slice_from(&number, sizeof(number)));
}

static void sink_id(struct digest_sink *sink, struct xstream_id id)
{
    char text[2 * NUMBER_TEXT_SIZE];
    size_t len = format_u64(text, id.ms);
    text[len++] = '.';
    sink_bytes(sink, slice_from(text, len + format_u64(text + len, id.seq)));
}

static void sink_member(struct digest_sink *sink, const struct frozen_item *member)
{
    digest_xor(digester_of(sink), &digester_of(sink)->value, member->name);
    pace_step(sink->pace, SHA1_ELEMENTS);
}

static void sink_field(struct digest_sink *sink, const struct frozen_item *field)
{
    struct digester *dg = digester_of(sink);
    struct digest pair = {{0}};
    digest_mix(dg, &pair, field->name);
    digest_mix(dg, &pair, field->value);
    if (field->expiry_ms != EXPIRY_NONE)
        digest_xor(dg, &pair, slice_str("!!hexpire!!"));
    digest_xor(dg, &dg->value, slice_from(pair.bytes, DIGEST_BYTES));
    pace_step(sink->pace, 5 * SHA1_ELEMENTS);
}

static void sink_scored(struct digest_sink *sink, const struct frozen_item *member)
{
    char text[DOUBLE_TEXT_SIZE];
    struct slice score = slice_from(text, format_double(text, member->score));
    sink_field(sink, &(struct frozen_item){member->name, score, {EXPIRY_NONE}});
}

static struct digest entry_digest(struct digester *dg, const struct entry *e, bool with_key,
                                  const struct pace *pace)
{
    dg->sink = (struct digest_sink){.bytes = sink_bytes,
                                    .number = sink_number,
                                    .id = sink_id,
                                    .scored = sink_scored,
                                    .member = sink_member,
                                    .field = sink_field,
                                    .pace = pace};
    dg->value = (struct digest){{0}};
    if (with_key)
        digest_mix(dg, &dg->value, entry_key(e));
    digest_mix_u32(dg, &dg->value, entry_type(e));
    if (entry_type(e) == OBJ_STRING)
        mix_string(dg, &dg->value, e);
    else
        object_type(entry_type(e))->digest(entry_object(e), &dg->sink);
    if (entry_expiry_ms(e) != EXPIRY_NONE)
        digest_xor(dg, &dg->value, slice_str("!!expire!!"));
    dg->sink.pace = NULL;
    return dg->value;
}

struct digest digest_value(struct digester *dg, const struct entry *e, const struct pace *pace)
{
    return entry_digest(dg, e, false, pace);
}

void digest_database_begin(struct digester *dg, struct digest *all, uint32_t database)
{
    digest_mix_u32(dg, all, database);
}

void digest_dataset_add(struct digester *dg, struct digest *all, const struct entry *e,
                        const struct pace *pace)
{
    struct digest d = entry_digest(dg, e, true, pace);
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

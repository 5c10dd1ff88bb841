/* RDB format constants shared by DUMP payloads, RDB files and full resyncs. Versions up to 11
 * (Redis 7.2, Valkey 8) are the same on all servers. Versions 12 to 79 are Redis's and versions
 * from 80 are Valkey's, and the two assign different meanings to type bytes above 21. An rdb_type
 * therefore combines the type byte with the vendor, and support is decided per type, not per
 * version. */
#pragma once
#include <stdint.h>

#define RDB_VERSION_WRITTEN 10 /* readable by Redis 7.0 */
#define RDB_VERSION_TTL 12     /* Redis 7.4, which adds hash field TTLs */
#define RDB_VERSION_VALKEY 80  /* the first Valkey-specific version */

/* Starts a file that Valkey 9.2 has compressed as a whole. */
#define RDB_COMPRESSED_MAGIC "VCS"

/* For refusals, which must fit into 256 bytes with their context. */
#define RDB_HASH_TEMPLATE_TEXT                                                                    \
    "a hash template of Redis 8.10 (at the source, set hash-min-template-entries 0 and recreate " \
    "such hashes with DEL and HSET, not HIMPORT)"

/* The server that an encoded value is written for. Redis and Valkey reject each other's versions.
 */
enum rdb_dialect {
    RDB_FOR_REDIS, /* also for slotwire */
    RDB_FOR_VALKEY,
    RDB_FOR_ALL, /* omits hash field TTLs, which the caller sends as commands */
};

/* ORed into Valkey's type bytes from RDB_TYPES_SHARED up. */
#define RDB_OF_VALKEY 0x100

/* Value types. */
enum rdb_type {
    RDB_STRING = 0,
    RDB_LIST = 1,
    RDB_SET = 2,
    RDB_ZSET = 3,
    RDB_HASH = 4,
    RDB_ZSET_2 = 5,
    RDB_MODULE = 6,
    RDB_MODULE_2 = 7,
    RDB_HASH_ZIPMAP = 9,
    RDB_LIST_ZIPLIST = 10,
    RDB_SET_INTSET = 11,
    RDB_ZSET_ZIPLIST = 12,
    RDB_HASH_ZIPLIST = 13,
    RDB_LIST_QUICKLIST = 14,
    RDB_STREAM_LISTPACKS = 15,
    RDB_HASH_LISTPACK = 16,
    RDB_ZSET_LISTPACK = 17,
    RDB_LIST_QUICKLIST_2 = 18,
    RDB_STREAM_LISTPACKS_2 = 19,
    RDB_SET_LISTPACK = 20,
    RDB_STREAM_LISTPACKS_3 = 21,
    RDB_TYPES_SHARED,
    /* Redis 7.4 and later. */
    RDB_HASH_TTL_EARLY = 22, /* 22 and 23 are from release candidates */
    RDB_HASH_LISTPACK_TTL_EARLY = 23,
    RDB_HASH_TTL = 24,
    RDB_HASH_LISTPACK_TTL = 25,
    RDB_STREAM_LISTPACKS_4 = 26,
    RDB_STREAM_LISTPACKS_5 = 27,
    RDB_ARRAY = 28,
    RDB_HASH_TEMPLATE_LISTPACK = 29, /* in DUMP payloads; files have the _REF forms */
    RDB_HASH_TEMPLATE_LISTPACK_REF = 30,
    RDB_HASH_TEMPLATE_ARRAY = 31,
    RDB_HASH_TEMPLATE_ARRAY_REF = 32,
    /* Valkey 9 and later. */
    RDB_VALKEY_HASH_TTL = RDB_OF_VALKEY | 22,
    RDB_VALKEY_PATH_HASH = RDB_OF_VALKEY | 23,
    RDB_VALKEY_SET_TTL = RDB_OF_VALKEY | 24,
};

/* Maps a type byte in the given RDB version to an rdb_type. The result may be an unknown type. */
static inline unsigned rdb_type_of(unsigned version, uint8_t byte)
{
    bool valkey = version >= RDB_VERSION_VALKEY && byte >= RDB_TYPES_SHARED;
    return valkey ? RDB_OF_VALKEY | byte : byte;
}

#define RDB_FUNCTION 245 /* opcode: the code of a function library follows */

/* The other opcodes, which appear in the position of a type byte. */
enum rdb_opcode {
    RDB_OP_FIRST = 240,          /* those that are not listed here belong to newer versions */
    RDB_OP_HASH_TEMPLATE = 242,  /* Redis 8.10; precedes the keys */
    RDB_OP_SLOT_MOVE = 243,      /* Valkey 9; in Redis 8.6 a module's metadata for a key */
    RDB_OP_SLOT_INFO = 244,      /* Valkey 8 */
    RDB_OP_FUNCTION_EARLY = 246, /* of a release candidate of Redis 7.0 */
    RDB_OP_MODULE = 247,
    RDB_OP_IDLE = 248,
    RDB_OP_FREQUENCY = 249,
    RDB_OP_AUX = 250,
    RDB_OP_RESIZE = 251,
    RDB_OP_EXPIRY_MS = 252,
    RDB_OP_EXPIRY_S = 253,
    RDB_OP_SELECT = 254,
    RDB_OP_END = 255,
};

/* The container format of an RDB_LIST_QUICKLIST_2 node. */
enum rdb_container { RDB_CONTAINER_PLAIN = 1, RDB_CONTAINER_PACKED = 2 };

/* Length encodings, selected by the top two bits of the first byte. 10 has a 32-bit and a 64-bit
 * form. */
enum {
    RDB_LEN_6 = 0x00,
    RDB_LEN_14 = 0x40,
    RDB_LEN_32 = 0x80,
    RDB_LEN_64 = 0x81,
    RDB_LEN_KIND = 0xC0,
    RDB_LEN_ENCODED = 0xC0, /* not a length: the low six bits are an RDB_ENC_* value */
};
enum { RDB_ENC_INT8 = 0, RDB_ENC_INT16 = 1, RDB_ENC_INT32 = 2, RDB_ENC_LZF = 3 };

/* Integer encoding is tried for strings up to the first length, compression for those above the
 * second. */
#define RDB_INTEGER_TEXT_MAX 11
#define RDB_COMPRESS_MIN 20

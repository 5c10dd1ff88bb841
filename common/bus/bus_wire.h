/* The cluster bus on the wire: offsets, sizes, types and flags of Redis Cluster's messages,
 * protocol version 1 (Redis 7.0.15, with what 7.2 and Valkey 8 add). Everything is big-endian, but
 * for a module's id. Facts only; bus_codec.h reads and writes them. */
#pragma once
#include <endian.h>
#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#define BUS_SIGNATURE "RCmb"
#define BUS_VERSION 1
#define BUS_PORT_OFFSET 10000 /* the bus port is the client port plus this, unless configured */
#define BUS_NAME_SIZE 40      /* a node's or shard's id: [a-z0-9], no NUL */
#define BUS_IP_SIZE 46        /* NUL-terminated text; empty: the sender does not know its own */
#define BUS_SLOTS 16384
#define BUS_SLOTS_SIZE 2048 /* bit slot & 7 of byte slot / 8 */

#define BUS_RECORD_VERSION_LIMIT (UINT64_C(1) << 47)

/* Of our own MODULE messages, which other servers ignore. The same in both byte orders. */
#define CLUSTER_MODULE_ID UINT64_C(0x736c6f74746f6c73)

/* The header of every message but the light ones. */
enum bus_header_offset {
    BUS_AT_SIGNATURE = 0,
    BUS_AT_TOTLEN = 4, /* u32, of the whole message */
    BUS_AT_VERSION = 8,
    BUS_AT_PORT = 10, /* of clients */
    BUS_AT_TYPE = 12,
    BUS_AT_COUNT = 14, /* gossip entries */
    BUS_AT_CURRENT_EPOCH = 16,
    BUS_AT_CONFIG_EPOCH = 24, /* a replica shows its primary's, and its primary's slots */
    BUS_AT_OFFSET = 32,       /* of replication */
    BUS_AT_SENDER = 40,
    BUS_AT_SLOTS = 80,
    BUS_AT_REPLICA_OF = 2128, /* zeros: the sender is a primary */
    BUS_AT_IP = 2168,
    BUS_AT_EXTENSIONS = 2214, /* how many */
    /* The next seven need BUS_MFLAG_VOTERS. */
    BUS_AT_VOTERS_STAMP = 2216, /* u64: which set of voters the sender has (voter_record.h) */
    BUS_AT_ARBITER = 2224,      /* u8, 1: the sender is an arbiter */
    BUS_AT_SUCCEEDS = 2225,     /* u8, 1: the sender knows the message ELECTION_SUCCEED */
    BUS_AT_KNOWN_SLOTS = 2226,  /* u16: the assigned slots in its cluster; 0: it may merge */
    BUS_AT_PEERS = 2228,        /* MEET, PONG: 3 x u32, digests of the IDs of some peers; 0: none */
    BUS_AT_RECORDS_DIGEST = 2228, /* PING: u64, of the node records that the sender has; 0: none */
    /* u48: of the sender's node record; 0: none. Releases up to 0.5.0 may have a fourth peer here,
     * whose top bit is set. */
    BUS_AT_RECORD_VERSION = 2240,
    BUS_AT_PPORT = 2246,  /* the plain port, when port is TLS's */
    BUS_AT_CPORT = 2248,  /* of the bus */
    BUS_AT_FLAGS = 2250,  /* of the sender: enum bus_node_flags */
    BUS_AT_STATE = 2252,  /* u8, 0: the cluster is ok */
    BUS_AT_MFLAGS = 2253, /* 3 bytes, the first: enum bus_message_flags */
    BUS_HEADER_SIZE = 2256
};

/* Valkey's light header: the body follows at BUS_LIGHT_SIZE. Type has BUS_LIGHT_BIT set; signature,
 * totlen, version and type stand where the long header has them. */
#define BUS_LIGHT_BIT 0x8000
#define BUS_LIGHT_SIZE 16

/* Ours (bus_pack.h). Both kinds of packed message begin with a signature and their own length. */
#define BUS_PACKED_SIGNATURE "RCpk"
#define BUS_SHORT_SIGNATURE "RChb"
enum bus_packed_offset {
    BUS_PACKED_RUNS = 8,                        /* the rest of the header, and then the body */
    BUS_PACKED_MIN = 16,                        /* less cannot hold a message */
    BUS_PACKED_HEAD_MAX = BUS_HEADER_SIZE + 16, /* an incompressible header grows by 5 bytes */
    BUS_PACKED_FRAME_MAX = 65536,               /* longer frames are not packed */
    BUS_SHORT_FIELDS = 8,
    BUS_SHORT_SIZE = 32,
};

/* For at least the signature of a message from the framer. */
static inline bool bus_is_packed(const uint8_t *message)
{
    return memcmp(message, BUS_SIGNATURE, BUS_AT_TOTLEN) != 0;
}

enum bus_type {
    BUS_PING = 0,
    BUS_PONG = 1,
    BUS_MEET = 2,
    BUS_FAIL = 3,
    BUS_PUBLISH = 4,
    BUS_AUTH_REQUEST = 5,
    BUS_AUTH_ACK = 6,
    BUS_UPDATE = 7,
    BUS_MFSTART = 8,
    BUS_MODULE = 9,
    BUS_PUBLISHSHARD = 10,
    BUS_TYPE_COUNT = 11
};

enum bus_node_flags {
    BUS_NODE_MASTER = 1 << 0,
    BUS_NODE_SLAVE = 1 << 1,
    BUS_NODE_PFAIL = 1 << 2,
    BUS_NODE_FAIL = 1 << 3,
    BUS_NODE_MYSELF = 1 << 4,
    BUS_NODE_HANDSHAKE = 1 << 5,
    BUS_NODE_NOADDR = 1 << 6,
    BUS_NODE_MEET = 1 << 7,
    BUS_NODE_MIGRATE_TO = 1 << 8,
    BUS_NODE_NOFAILOVER = 1 << 9,
    /* Valkey's, from here on. Redis shows none of them in its own header. */
    BUS_NODE_EXT_SUPPORTED = 1 << 10,
    BUS_NODE_LIGHT_PUBLISH = 1 << 11,
    BUS_NODE_LIGHT_MODULE = 1 << 12,
    BUS_NODE_MY_PRIMARY_FAIL = 1 << 13,
};

enum bus_message_flags {
    BUS_MFLAG_PAUSED = 1 << 0,   /* a primary that has stopped writes for a manual failover */
    BUS_MFLAG_FORCEACK = 1 << 1, /* AUTH_REQUEST: vote though the primary is not failed */
    BUS_MFLAG_EXT_DATA = 1 << 2, /* extensions follow, or (with none) would be understood */
    /* Ours, in every header: the sender takes part in the fenced handover of migrating slots. */
    BUS_MFLAG_HANDOVER = 1 << 7,
    /* Ours, in every header: the sender knows the messages of synchronous replication. */
    BUS_MFLAG_SYNC = 1 << 6,
    /* Ours, in every header: the sender votes in concurrent elections (cluster_vote.c). */
    BUS_MFLAG_CONCURRENT = 1 << 5,
    /* Ours, in every header: the sender supports an explicit set of voters. */
    BUS_MFLAG_VOTERS = 1 << 4,
};

/* PING, PONG, MEET: count of these, then the extensions. */
enum bus_gossip_offset {
    BUS_GOSSIP_NAME = 0,
    BUS_GOSSIP_PING_SENT = 40, /* u32, seconds since 1970 */
    BUS_GOSSIP_PONG_RECEIVED = 44,
    BUS_GOSSIP_IP = 48,
    BUS_GOSSIP_PORT = 94,
    BUS_GOSSIP_CPORT = 96,
    BUS_GOSSIP_FLAGS = 98,
    BUS_GOSSIP_PPORT = 100,
    BUS_GOSSIP_SIZE = 104
};

/* An extension: u32 length with this header, a multiple of 8; u16 type; u16 unused; data. */
enum bus_extension_offset {
    BUS_EXT_LENGTH = 0,
    BUS_EXT_TYPE = 4,
    BUS_EXT_DATA = 8,
    BUS_EXT_FORGOTTEN_TTL = 48, /* u64, seconds, after the name */
    BUS_EXT_FORGOTTEN_SIZE = 56,
    BUS_EXT_SHARD_SIZE = 48,
    BUS_EXT_PORT_SIZE = 16,
};

/* 4 and above are Valkey's. Redis 8 uses 4 for its internal secret, and would adopt an address as
 * the secret; see enum cluster_dialect. */
enum bus_extension_type {
    BUS_EXT_HOSTNAME = 0,   /* text with NUL; the only one of 7.0 */
    BUS_EXT_HUMAN_NAME = 1, /* text with NUL */
    BUS_EXT_FORGOTTEN = 2,  /* name, ttl */
    BUS_EXT_SHARD_ID = 3,   /* name */
    /* Where clients find the node, when that is not where the other nodes do. */
    BUS_EXT_CLIENT_IP4 = 4,      /* text with NUL */
    BUS_EXT_CLIENT_IP6 = 5,      /* text with NUL */
    BUS_EXT_CLIENT_PORT = 6,     /* the plain port: u16, 6 bytes of padding */
    BUS_EXT_CLIENT_TLS_PORT = 7, /* the same */
    BUS_EXT_ZONE = 8,            /* availability zone: text with NUL */
};
#define BUS_EXT_TEXT_MAX 255 /* bytes of text without the NUL */

/* What a node announces about itself in the optional extensions. Empty or 0: not announced. */
struct bus_announced {
    char human_name[BUS_EXT_TEXT_MAX + 1], zone[BUS_EXT_TEXT_MAX + 1];
    char client_ip4[BUS_IP_SIZE], client_ip6[BUS_IP_SIZE];
    uint16_t client_port, client_tls_port;
};

/* Bodies, from the end of the header. */
enum bus_body_offset {
    BUS_FAIL_NAME = 0,
    BUS_FAIL_SIZE = 40,
    BUS_UPDATE_EPOCH = 0,
    BUS_UPDATE_NAME = 8,
    BUS_UPDATE_SLOTS = 48,
    BUS_UPDATE_SIZE = 2096,
    BUS_PUBLISH_CHANNEL_LEN = 0,
    BUS_PUBLISH_MESSAGE_LEN = 4,
    BUS_PUBLISH_DATA = 8,
    BUS_MODULE_ID = 0, /* in the sender's byte order */
    BUS_MODULE_LEN = 8,
    BUS_MODULE_TYPE = 12,
    BUS_MODULE_DATA = 13,
};

static inline uint16_t bus_load16(const uint8_t *at)
{
    uint16_t v;
    memcpy(&v, at, sizeof(v));
    return be16toh(v);
}

static inline uint32_t bus_load32(const uint8_t *at)
{
    uint32_t v;
    memcpy(&v, at, sizeof(v));
    return be32toh(v);
}

static inline uint64_t bus_load64(const uint8_t *at)
{
    uint64_t v;
    memcpy(&v, at, sizeof(v));
    return be64toh(v);
}

static inline void bus_store16(uint8_t *at, uint16_t v)
{
    v = htobe16(v);
    memcpy(at, &v, sizeof(v));
}

static inline void bus_store32(uint8_t *at, uint32_t v)
{
    v = htobe32(v);
    memcpy(at, &v, sizeof(v));
}

static inline void bus_store64(uint8_t *at, uint64_t v)
{
    v = htobe64(v);
    memcpy(at, &v, sizeof(v));
}

static inline bool bus_slot_get(const uint8_t *slots, unsigned slot)
{
    return slots[slot / 8] >> (slot % 8) & 1;
}

/* The first slot from `slot` on that is set, or that is not; BUS_SLOTS: none. In a large cluster
 * most bits of each node are zero. */
static inline unsigned bus_slot_next(const uint8_t *slots, unsigned slot, bool on)
{
    while (slot < BUS_SLOTS) {
        uint64_t word;
        memcpy(&word, slots + slot / 64 * 8, sizeof(word));
        word = (on ? le64toh(word) : ~le64toh(word)) >> slot % 64;
        if (word != 0)
            return slot + (unsigned)__builtin_ctzll(word);
        slot += 64 - slot % 64;
    }
    return BUS_SLOTS;
}

static inline void bus_slot_set(uint8_t *slots, unsigned slot, bool on)
{
    uint8_t bit = (uint8_t)(1 << (slot % 8));
    slots[slot / 8] = (uint8_t)(on ? slots[slot / 8] | bit : slots[slot / 8] & ~bit);
}

/* An lcore's private copies of hot aggregates; read_copy.h describes their use. */
#pragma once
#include "keyspace.h"

#define READ_COPIES 128

struct read_copy {
    uint64_t hash;
    struct entry *copy;         /* or NULL */
    const struct entry *source; /* only compared; it may have been freed */
    uint32_t version;           /* of the slot when the copy was made */
    uint16_t slot;
    uint8_t heat; /* recent reads of this key, less those of others in the same place */
    bool served;  /* the last read needed no lock */
};

struct read_copies {
    bool serving;         /* between ks_copy_begin() and ks_copy_end() */
    struct entry *served; /* the copy; NULL if the key does not exist */
    struct entry *served_source;
    unsigned count; /* of copies */
    struct read_copy by_hash[READ_COPIES];
};

/* Predicates on the values of maxmemory-policy. */
#pragma once
#include "config.h"

/* The policy evicts only keys that have a TTL. */
static inline bool eviction_is_volatile(int64_t policy)
{
    return policy <= POLICY_VOLATILE_TTL || policy == POLICY_VOLATILE_S3FIFO ||
           policy == POLICY_VOLATILE_LRM;
}

/* Least recently modified: as LRU, but only a change of the key resets its idle time. */
static inline bool eviction_is_lrm(int64_t policy)
{
    return policy == POLICY_ALLKEYS_LRM || policy == POLICY_VOLATILE_LRM;
}

/* The policy evicts the keys with the longest idle time. */
static inline bool eviction_uses_idle(int64_t policy)
{
    return policy == POLICY_ALLKEYS_LRU || policy == POLICY_VOLATILE_LRU || eviction_is_lrm(policy);
}

static inline bool eviction_is_lfu(int64_t policy)
{
    return policy == POLICY_ALLKEYS_LFU || policy == POLICY_VOLATILE_LFU;
}

static inline bool eviction_is_s3fifo(int64_t policy)
{
    return policy == POLICY_ALLKEYS_S3FIFO || policy == POLICY_VOLATILE_S3FIFO;
}

/* Keys have an access counter instead of the time of their last access. */
static inline bool eviction_counts_accesses(int64_t policy)
{
    return eviction_is_lfu(policy) || eviction_is_s3fifo(policy);
}

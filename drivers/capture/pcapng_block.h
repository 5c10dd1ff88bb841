/* Encodes one block of a pcapng file (draft-ietf-opsawg-pcapng) in host byte order.
 *
 * DPDK's rte_pcapng is not used: its calls changed in 23.03, 23.11 and 25.11, its timestamps drift
 * from the wall clock, and it does not report short writes. */
#pragma once
#include <stdint.h>
#include <string.h>
#include "check.h"

enum pcapng_block_type {
    PCAPNG_BLOCK_INTERFACE = 1,
    PCAPNG_BLOCK_STATISTICS = 5,
    PCAPNG_BLOCK_PACKET = 6,
    PCAPNG_BLOCK_SECTION = 0x0a0d0d0a,
};

/* Codes above 1 have a different meaning in each block type. */
enum pcapng_option {
    PCAPNG_OPT_END = 0,
    PCAPNG_OPT_COMMENT = 1,
    PCAPNG_SHB_HARDWARE = 2,
    PCAPNG_SHB_USERAPPL = 4,
    PCAPNG_IF_NAME = 2,
    PCAPNG_IF_MACADDR = 6,
    PCAPNG_IF_SPEED = 8,
    PCAPNG_IF_TSRESOL = 9,
    PCAPNG_IF_HARDWARE = 15,
    PCAPNG_EPB_FLAGS = 2,
    PCAPNG_EPB_HASH = 3,
    PCAPNG_EPB_QUEUE = 6,
    PCAPNG_ISB_IFRECV = 4,
    PCAPNG_ISB_IFDROP = 5,
};

/* The caller provides enough memory; exceeding capacity is a programming error. */
struct pcapng_block {
    char *start;
    uint32_t len;
    uint32_t capacity;
};

/* Appends bytes and pads the block to a multiple of four bytes. */
static inline void pcapng_block_put(struct pcapng_block *block, const void *data, size_t len)
{
    size_t end = (block->len + len + 3) & ~(size_t)3;
    CHECK(end <= block->capacity);
    memcpy(block->start + block->len, data, len);
    memset(block->start + block->len + len, 0, end - block->len - len);
    block->len = (uint32_t)end;
}

static inline struct pcapng_block pcapng_block_begin(char *memory, uint32_t capacity,
                                                     enum pcapng_block_type type)
{
    struct pcapng_block block = {.start = memory, .capacity = capacity};
    const uint32_t header[2] = {type, 0};
    pcapng_block_put(&block, header, sizeof(header));
    return block;
}

/* The block's length must be a multiple of four. */
static inline void pcapng_block_option(struct pcapng_block *block, enum pcapng_option code,
                                       const void *value, size_t len)
{
    const uint16_t header[2] = {(uint16_t)code, (uint16_t)len};
    pcapng_block_put(block, header, sizeof(header));
    pcapng_block_put(block, value, len);
}

static inline void pcapng_block_text(struct pcapng_block *block, enum pcapng_option code,
                                     const char *text)
{
    pcapng_block_option(block, code, text, strlen(text));
}

/* Ends the options and stores the total length at both ends of the block. */
static inline void pcapng_block_end(struct pcapng_block *block)
{
    pcapng_block_text(block, PCAPNG_OPT_END, "");
    uint32_t total = block->len + (uint32_t)sizeof(total);
    pcapng_block_put(block, &total, sizeof(total));
    memcpy(block->start + sizeof(uint32_t), &total, sizeof(total));
}

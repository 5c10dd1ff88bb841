/* Symbolizes code addresses from a signal handler. Uses the executable's full symbol table, which
 * includes static functions. */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* Finds the symbol table. Call it once, before any crash. */
void stack_symbols_begin(void);
/* Writes one line per address: the address, the object and the offset that addr2line accepts, and
 * for the executable the symbol, e.g. "0x55d0c2a41b3f slotwire+0x41b3f cmd_get+0x1f". */
void stack_symbols_write(void *const *addresses, int count,
                         void (*write)(const char *text, size_t len));

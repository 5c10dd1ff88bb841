/* Addresses of code as text, from a signal handler: by the symbol table of the program's file,
 * which also has what is static. */
#pragma once
#include <stddef.h>
#include <stdint.h>

/* Where the program was loaded to; before any crash. */
void stack_symbols_begin(void);
/* A line for each address: "0x55d0c2a41b3f cmd_get+0x1f", or "… libc.so.6+0x3c050", the way
 * addr2line takes it. */
void stack_symbols_write(void *const *addresses, int count,
                         void (*write)(const char *text, size_t len));

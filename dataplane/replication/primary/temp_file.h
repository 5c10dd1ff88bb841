/* Files without a name in the working directory, so a node that dies leaves nothing behind. Any
 * thread that may block. */
#pragma once
#include <stdint.h>
#include "slice.h"

/* Returns the descriptor, or -1 with errno. */
int temp_file_open(void);
/* Writes all the bytes at the offset. Returns false, with errno, if it has written fewer. */
[[nodiscard]] bool temp_file_write(int fd, struct slice bytes, uint64_t offset);

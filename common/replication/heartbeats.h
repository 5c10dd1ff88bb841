/* The commands of the replication stream that change no data: PING, GETACK, and short messages such
 * as those of Sentinel. Pure. */
#pragma once
#include <string.h>
#include "slice.h"

#define HEARTBEAT_PING "*1\r\n$4\r\nPING\r\n"
#define HEARTBEAT_GETACK "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"
/* A byte on a link that is no part of the stream, so no AOF stores it. It replaces PING for a
 * replica that has asked for it, and is sent only when that replica has acknowledged all earlier
 * bytes. */
constexpr uint8_t LINK_IDLE_BYTE = 0x16;

static inline bool bytes_end_with(struct slice bytes, const char *text)
{
    size_t len = strlen(text);
    return len <= bytes.len && memcmp(bytes.data + bytes.len - len, text, len) == 0;
}

/* Returns the length of the heartbeat with which the bytes end, or 0. The end of a command's last
 * argument can look like one, but that command's beginning cannot. */
size_t heartbeat_last_len(struct slice bytes);
/* The same, but a SELECT counts too. */
size_t idle_command_last_len(struct slice bytes);
/* Returns true if the bytes begin with PUBLISH. */
bool heartbeat_is_message(struct slice bytes);

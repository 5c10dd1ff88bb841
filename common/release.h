/* The oldest release of slotwire that this one works with. Pure. */
#pragma once
#include <stdio.h>
#include <string.h>
#include "slice.h"

#define RELEASE_OLDEST "0.6.0"
/* Follows the name of a peer in a refusal. */
#define RELEASE_TOO_OLD \
    "runs a slotwire older than " RELEASE_OLDEST ". Upgrade it to " RELEASE_OLDEST " first"

/* Returns true if this reply to INFO names an older release. Redis and Valkey name none. */
static inline bool release_is_too_old(struct slice info)
{
    static const char field[] = "\nslotwire_version:";
    const char *at = info.len > 0 ? memmem(info.data, info.len, field, strlen(field)) : nullptr;
    if (!at)
        return false;
    at += strlen(field);
    char version[32];
    snprintf(version, sizeof(version), "%.*s", (int)((const char *)info.data + info.len - at), at);
    version[strcspn(version, "\r")] = '\0';
    return strverscmp(version, RELEASE_OLDEST) < 0 || strcmp(version, RELEASE_OLDEST "-dev") == 0;
}

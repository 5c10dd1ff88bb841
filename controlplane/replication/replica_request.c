#include "replica_request.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "reserve.h"

static void add(struct replica_request *r, const void *data, size_t len)
{
    if (r->len + len > r->size) {
        r->size = 2 * (r->len + len);
        r->data = must_realloc(r->data, r->size);
    }
    if (len > 0)
        memcpy(r->data + r->len, data, len);
    r->len += len;
}

void replica_request_add(struct replica_request *r, const struct slice *words, unsigned count)
{
    char header[32];
    add(r, header, (size_t)snprintf(header, sizeof(header), "*%u\r\n", count));
    for (unsigned i = 0; i < count; i++) {
        add(r, header, (size_t)snprintf(header, sizeof(header), "$%zu\r\n", words[i].len));
        add(r, words[i].data, words[i].len);
        add(r, "\r\n", 2);
    }
}

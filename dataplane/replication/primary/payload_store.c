#include "payload_store.h"
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>
#include "beside.h"
#include "check.h"
#include "config.h"
#include "file_write.h"
#include "reserve.h"
#include "temp_file.h"

#define COPY_BYTES (256 * 1024)

static bool copy(int from, int file)
{
    uint8_t *buffer = must_malloc(COPY_BYTES);
    ssize_t len;
    bool good = true;
    for (uint64_t at = 0; good && (len = read(from, buffer, COPY_BYTES)) != 0;) {
        if (len > 0)
            good = temp_file_write(file, slice_from(buffer, (size_t)len), at);
        else
            good = errno == EINTR;
        if (good && len > 0 &&
            config_aof_hold() != AOF_HOLD_NONE) /* it becomes the base of the AOF */
            file_writeback(file, at, (size_t)len);
        at += len > 0 ? (uint64_t)len : 0;
    }
    free(buffer);
    return good;
}

static void *store_main(void *arg)
{
    struct payload_store *s = arg;
    s->file = temp_file_open();
    if (s->file < 0 || !copy(s->from, s->file)) {
        s->error = errno;
        if (s->file >= 0)
            close(s->file);
        s->file = -1;
    }
    mail_post(s->mailbox, &s->mail);
    return NULL;
}

static void on_ended(struct mail *mail, void *receiver)
{
    struct payload_store *s = container_from(mail, struct payload_store, mail);
    s->ended(s->arg, s);
}

struct payload_store *payload_store_new(int from, struct mailbox *mailbox,
                                        void (*ended)(void *arg, struct payload_store *s),
                                        void *arg)
{
    struct payload_store *s = must_calloc(1, sizeof(*s));
    *s = (struct payload_store){
        .mail.run = on_ended, .mailbox = mailbox, .from = from, .ended = ended, .arg = arg};
    if (beside_start(NULL, store_main, s))
        return s;
    free(s);
    return NULL;
}

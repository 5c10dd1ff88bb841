#include "payload_store.h"
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>
#include "beside.h"
#include "check.h"
#include "reserve.h"

#define COPY_BYTES (256 * 1024)

static int file_new(void)
{
    char name[] = "slotwire-payload-XXXXXX";
    int file = open(".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (file >= 0)
        return file;
    file = mkostemp(name, O_CLOEXEC); /* not every file system has the other kind */
    if (file >= 0)
        unlink(name);
    return file;
}

static bool write_all(int file, const uint8_t *data, size_t len)
{
    while (len > 0) {
        ssize_t written = write(file, data, len);
        if (written < 0 && errno != EINTR)
            return false;
        data += written > 0 ? written : 0;
        len -= written > 0 ? (size_t)written : 0;
    }
    return true;
}

static bool copy(int from, int file)
{
    uint8_t *buffer = must_malloc(COPY_BYTES);
    ssize_t len;
    bool good = true;
    while (good && (len = read(from, buffer, COPY_BYTES)) != 0) {
        if (len > 0)
            good = write_all(file, buffer, (size_t)len);
        else
            good = errno == EINTR;
    }
    free(buffer);
    return good && lseek(file, 0, SEEK_SET) == 0;
}

static void *store_main(void *arg)
{
    struct payload_store *s = arg;
    s->file = file_new();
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

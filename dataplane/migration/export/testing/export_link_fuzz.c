/* What a target sends to the source of a migration. The first byte selects the size of the
 * segments, and whether the reply to AUTH is still due. The reader must consume all input unless it
 * fails, and its events must be fit for the control thread and its log. */
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "export_private.h"
#include "test_stream.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static unsigned failures;

static void event_check(struct export_job *job, const struct export_event *event, void *control)
{
    const uint8_t *text = (const uint8_t *)event->text;
    CHECK(failures == 0 && event->argc <= EXPORT_WORDS_MAX);
    CHECK(memchr(text, '\0', sizeof(event->text)));
    failures += event->kind == EXPORT_FAILED;
    if (event->kind == EXPORT_REPLY)
        CHECK((text[0] == '+' || text[0] == '-') && !strpbrk(event->text, "\r\n"));
    for (uint32_t i = 0; i < event->argc; i++)
        CHECK(event->argv[i].data >= text &&
              event->argv[i].data + event->argv[i].len <= text + sizeof(event->text));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct mailbox control;
    if (size == 0)
        return 0;
    CHECK(mailbox_init(&control));
    struct test_stream *target = test_stream_new("10.0.0.2:6379");
    struct export_job job = {.control = &control, .control_run = event_check};
    struct export x = {.job = &job,
                       .stream = &target->stream,
                       .link = data[0] & 0x80 ? LINK_AUTHENTICATING : LINK_OPEN};
    size_t segment = (size_t)(data[0] & 0x7f) * (data[0] & 0x7f) + 1;
    outbuf_init(&x.control);
    failures = 0;
    for (size_t at = 1; at < size && !x.failed; at += segment) {
        test_stream_push(target, data + at, size - at < segment ? size - at : segment);
        do
            export_link_read(&x);
        while (mailbox_run(&control, NULL, EXPORT_EVENTS_MAX) > 0);
        CHECK(x.failed || (x.input_len < sizeof(x.input) && !target->first));
    }
    CHECK(failures == x.failed && target->aborted == x.failed);
    test_stream_free(target);
    mailbox_fini(&control);
    return 0;
}

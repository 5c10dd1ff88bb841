#include "export_mail.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "reserve.h"

#define HEADER_SIZE 32 /* of an array or a bulk string, with both line ends */

struct send_mail {
    struct export_mail head; /* first */
    size_t len;
    char bytes[];
};

struct event_mail {
    struct export_mail head; /* first */
    struct export_event event;
};

struct export_job *export_job_new(void)
{
    return calloc(1, sizeof(struct export_job));
}

void export_job_free(struct export_job *job)
{
    free(job);
}

static void order_run(struct mail *mail, void *worker)
{
    struct export_mail *m = container_from(mail, struct export_mail, mail);
    m->job->lcore_order(m->job, (enum export_order)(m - m->job->orders), worker);
}

void export_order(struct export_job *job, enum export_order order)
{
    struct export_mail *m = &job->orders[order];
    CHECK(!m->job);
    m->job = job;
    m->mail.run = order_run;
    mail_post(job->lcore, &m->mail);
}

static void send_run(struct mail *mail, void *worker)
{
    struct send_mail *m = container_from(mail, struct send_mail, head.mail);
    m->head.job->lcore_send(m->head.job, slice_from(m->bytes, m->len));
    free(m);
}

bool export_send(struct export_job *job, const struct slice *argv, uint32_t argc)
{
    size_t size = HEADER_SIZE;
    for (uint32_t i = 0; i < argc; i++)
        size += HEADER_SIZE + argv[i].len;
    struct send_mail *m = malloc(sizeof(*m) + size);
    if (!m)
        return false;
    size_t len = (size_t)snprintf(m->bytes, HEADER_SIZE, "*%u\r\n", argc);
    for (uint32_t i = 0; i < argc; i++) {
        len += (size_t)snprintf(m->bytes + len, HEADER_SIZE, "$%zu\r\n", argv[i].len);
        if (argv[i].len > 0)
            memcpy(m->bytes + len, argv[i].data, argv[i].len);
        len += argv[i].len;
        m->bytes[len++] = '\r';
        m->bytes[len++] = '\n';
    }
    m->len = len;
    m->head.job = job;
    m->head.mail.run = send_run;
    mail_post(job->lcore, &m->head.mail);
    return true;
}

static void event_run(struct mail *mail, void *control)
{
    struct event_mail *m = container_from(mail, struct event_mail, head.mail);
    struct export_job *job = m->head.job;
    atomic_fetch_sub_explicit(&job->events_in_flight, 1, memory_order_relaxed);
    job->control_run(job, &m->event, control);
    free(m);
}

void export_event_post(struct export_job *job, const struct export_event *event)
{
    struct event_mail *m = must_malloc(sizeof(*m));
    m->head.job = job;
    m->head.mail.run = event_run;
    m->event = *event;
    for (uint32_t i = 0; i < event->argc; i++) {
        size_t offset = (size_t)((const char *)event->argv[i].data - event->text);
        m->event.argv[i] = slice_from(m->event.text + offset, event->argv[i].len);
    }
    atomic_fetch_add_explicit(&job->events_in_flight, 1, memory_order_relaxed);
    mail_post(job->control, &m->head.mail);
}

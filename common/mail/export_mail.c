#include "export_mail.h"
#include <stdlib.h>
#include <string.h>
#include "check.h"
#include "request.h"
#include "reserve.h"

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
    struct send_mail *m = malloc(sizeof(*m) + request_size_max(argv, argc));
    if (!m)
        return false;
    m->len = request_print(m->bytes, argv, argc);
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

#include "site_task.h"
#include "barrier.h"
#include "check.h"
#include "cluster_view.h"
#include "rdb_save.h"

static void answer(void *arg, bool ok)
{
    struct site_task *task = arg;
    task->ok = ok;
    task->mail.run = task->done;
    mail_post(task->control, &task->mail);
}

/* No script or transaction is half done here. Those that wait for the barrier are admitted again.
 */
static void in_barrier(void *arg, uint64_t log_end)
{
    struct site_task *task = arg;
    struct worker *w = task->worker;
    bool fences = task->kind == SITE_TASK_FENCE;
    atomic_store_explicit(&w->node->cluster->site_read_only, fences, memory_order_relaxed);
    ks_follow_site(w->ks->shared, fences);
    answer(task, true);
}

static void task_run(struct mail *mail, void *worker)
{
    struct site_task *task = container_from(mail, struct site_task, mail);
    task->worker = worker;
    if (task->kind != SITE_TASK_SAVE) {
        write_barrier(worker, in_barrier, task);
        return;
    }
    if (rdb_save_copy_start(worker, task->file, answer, task) != SAVE_STARTED)
        answer(task, false);
}

void site_task_start(struct worker *w, struct site_task *task)
{
    task->mail.run = task_run;
    mail_post(&w->mailbox, &task->mail);
}

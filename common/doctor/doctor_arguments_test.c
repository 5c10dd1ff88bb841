#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>
#include <string.h>
#include "doctor_arguments.h"

/* Two PMD info strings, then argument names. "speed" occurs only as the tail of a longer string. */
static const char image[] = "\x7f"
                            "ELF\0PMD_INFO_STRING= {\"name\": \"net_i40e\", \"params\": "
                            "\"enable_floating_veb=1floating_veb_list=<string>queue-num=1|2|16"
                            "multi-driver=1\", \"kmod\": \"* vfio-pci\", \"pci_ids\": [[32902, "
                            "5515, 65535, 65535]]}\0PMD_INFO_STRING= {\"name\": \"net_virtio\", "
                            "\"kmod\": \"* vfio-pci\", \"pci_ids\": [[6900, 4161, 65535, 65535]]}\0"
                            "enable_floating_veb\0vf_msg_cfg\0rx speed";

static const struct doctor_program program = {.image = image, .size = sizeof(image)};

static const char *error_for(uint16_t vendor, uint16_t model, const char *arguments)
{
    static char why[256];
    struct doctor_driver driver;
    doctor_driver_find(&program, vendor, model, &driver);
    bool known = doctor_arguments_known(&program, &driver, arguments, why, sizeof(why));
    assert_int_equal(known, why[0] == '\0');
    return why;
}

static void test_known(void **state)
{
    assert_string_equal(error_for(0x8086, 5515, ""), "");
    assert_string_equal(error_for(0x8086, 5515, "enable_floating_veb=1"), "");
    /* Drivers do not declare all of their arguments. */
    assert_string_equal(error_for(0x8086, 5515, "vf_msg_cfg=80@120:180,enable_floating_veb=1"), "");
    assert_string_equal(error_for(0x1af4, 4161, "speed=10000"), "");
    assert_string_equal(
        error_for(0x8086, 5515, "enable_floating_veb=[0,2-3],vf_msg_cfg=a[0,1]b[2,3]"), "");
}

static void test_unknown(void **state)
{
    assert_string_equal(error_for(0x8086, 5515, "vf_msg_cfg=1,foo=1"),
                        "unknown DPDK driver argument foo; net_i40e accepts: enable_floating_veb "
                        "floating_veb_list queue-num multi-driver");
    /* A prefix of a known name is not accepted. */
    assert_string_equal(error_for(0x1af4, 4161, "vf_msg=1"), "unknown DPDK driver argument vf_msg");
    assert_string_equal(error_for(0x1af4, 4161, "speed=[0,2],sped=1"),
                        "unknown DPDK driver argument sped");
    /* The device is absent. */
    assert_string_equal(error_for(1, 1, "speed=1,sped=1"), "unknown DPDK driver argument sped");
    char longest[300];
    memset(longest, 'a', sizeof(longest));
    memcpy(longest + sizeof(longest) - 3, "=1", 3);
    assert_non_null(strstr(error_for(1, 1, longest), "driver argument aaa"));
}

/* An unreadable executable, and one without PMD info strings: a packed executable, or the dynamic
 * loader invoked with the node as its argument. */
static void test_without_drivers(void **state)
{
    static const struct doctor_program others[] = {{0},
                                                   {.image = "\x7f"
                                                             "ELF\0packed",
                                                    .size = 12}};
    char why[64];
    for (int i = 0; i < 2; i++) {
        assert_true(doctor_arguments_known(&others[i], &(struct doctor_driver){0}, "foo=1", why,
                                           sizeof(why)));
        assert_string_equal(why, "");
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_known),
        cmocka_unit_test(test_unknown),
        cmocka_unit_test(test_without_drivers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

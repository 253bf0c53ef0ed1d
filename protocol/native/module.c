/* The C extension: byte loops for which Python is too slow. It is optional; a node behaves the same without it.
 *
 * Each job has its own file. They are included below as one translation unit, so that the compiler inlines across them.
 * State that changes is kept only in objects that Python owns, except for a count of mappings in page_cache.c. The GIL is
 * held while parsing, which takes microseconds, and released around file and socket calls that may block.
 * ops/build_native.py builds it as C23, against the limited API of Python 3.14.
 */
#define _GNU_SOURCE
#define Py_LIMITED_API 0x030e0000
#include <Python.h>
#include <errno.h>
#include <stdint.h>
#include <string.h>
#include <sys/uio.h>
#ifdef __linux__
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#endif

/* Replaces *bytes by its first `size` bytes, or by NULL on failure. The stable ABI cannot resize in place. */
static int truncate_bytes(PyObject **bytes, Py_ssize_t size)
{
    PyObject *shorter = PyBytes_FromStringAndSize(PyBytes_AsString(*bytes), size);
    Py_DECREF(*bytes);
    *bytes = shorter;
    return shorter == NULL ? -1 : 0;
}

#include "cursor.c"
#include "crc.c"
#include "batch.c"
#include "walk.c"
#include "verify.c"
#include "run.c"
#include "compaction.c"
#include "topic_id.c"
#include "latest.c"
#include "response.c"
#include "request.c"
#include "produce.c"
#include "fetch.c"
#include "table.c"
#include "decode.c"
#include "encode.c"
#include "offsets.c"
#include "marking.c"
#ifdef __linux__
#include "page_cache.c"
#include "sync_pool.c"
#endif

static PyMethodDef methods[] = {
#ifdef __linux__
    {"send_cached", send_cached, METH_VARARGS, send_cached_doc},
    {"new_window", new_window, METH_NOARGS, new_window_doc},
    {"read_resident", read_resident, METH_VARARGS, read_resident_doc},
    {"new_sync_pool", new_sync_pool, METH_VARARGS, new_sync_pool_doc},
    {"start_sync", start_sync, METH_VARARGS, start_sync_doc},
    {"take_syncs", take_syncs, METH_O, take_syncs_doc},
    {"oldest_sync_s", oldest_sync_s, METH_O, oldest_sync_s_doc},
#ifdef RWF_NOWAIT
    {"read_cached", read_cached, METH_VARARGS, read_cached_doc},
#endif
#endif
    {"crc32c", compute_crc32c, METH_VARARGS, crc32c_doc},
    {"verify_batches", verify_batches, METH_VARARGS, verify_batches_doc},
    {"scan_run", scan_run, METH_VARARGS, scan_run_doc},
    {"mark_reachable", mark_reachable, METH_VARARGS, mark_reachable_doc},
    {"freeze_young", freeze_young, METH_VARARGS, freeze_young_doc},
    {"new_key_map", new_key_map, METH_VARARGS, new_key_map_doc},
    {"key_map_size", key_map_size, METH_VARARGS, key_map_size_doc},
    {"map_records", map_records, METH_VARARGS, map_records_doc},
    {"map_batches", map_batches, METH_VARARGS, map_batches_doc},
    {"filter_records", filter_records, METH_VARARGS, filter_records_doc},
    {"filter_batches", filter_batches, METH_VARARGS, filter_batches_doc},
    {"latest_records", latest_records, METH_VARARGS, latest_records_doc},
    {"read_produce", read_produce, METH_VARARGS, read_produce_doc},
    {"write_batch", (PyCFunction)(void (*)(void))write_batch, METH_FASTCALL, write_batch_doc},
    {"read_fetch", read_fetch, METH_O, read_fetch_doc},
    {"read_replicated", read_replicated, METH_VARARGS, read_replicated_doc},
    {"skip_batches", skip_batches, METH_VARARGS, skip_batches_doc},
    {"write_fetched", write_fetched, METH_VARARGS, write_fetched_doc},
    {"walk", walk, METH_VARARGS, walk_doc},
    {"decode", decode, METH_VARARGS, decode_doc},
    {"new_table", new_table, METH_VARARGS, new_table_doc},
    {"decode_message", (PyCFunction)(void (*)(void))decode_message, METH_FASTCALL, decode_message_doc},
    {"decode_request", (PyCFunction)(void (*)(void))decode_request, METH_FASTCALL, decode_request_doc},
    {"encode_message", (PyCFunction)(void (*)(void))encode_message, METH_FASTCALL, encode_message_doc},
    {"encode_response", (PyCFunction)(void (*)(void))encode_response, METH_FASTCALL, encode_response_doc},
    {"encode_records", encode_records, METH_VARARGS, encode_records_doc},
    {"build_batch", build_batch, METH_VARARGS, build_batch_doc},
    {"encode_offsets", (PyCFunction)(void (*)(void))encode_offsets, METH_FASTCALL, encode_offsets_doc},
    {NULL, NULL, 0, NULL},
};

/* __init__.py checks this number. Increase it when a function is changed or added. */
enum { EDITION = 18 };

static int initialize_module(PyObject *module)
{
    initialize_crc();
    if (PyModule_AddObjectRef(module, "has_crc_instructions", has_crc_instructions ? Py_True : Py_False) < 0)
        return -1;
    return PyModule_AddIntConstant(module, "edition", EDITION);
}

static PyModuleDef_Slot slots[] = {{Py_mod_exec, (void *)initialize_module}, {0, NULL}};

static struct PyModuleDef module = {
    PyModuleDef_HEAD_INIT,
    .m_name = "_native",
    .m_doc = "Compiled loops over record batches.",
    .m_methods = methods,
    .m_slots = slots,
};

/* librdkafka calls a plugin's `conf_init` during configuration, which is the only chance for other code to install
 * callbacks. Python registers the function to call then (commands/connecting/java_trust.py). */
#define EXPORTED __attribute__((visibility("default")))

EXPORTED int (*on_configuration)(void *configuration);

EXPORTED int conf_init(void *configuration, void **opaque, char *problem, size_t problem_size)
{
    (void)opaque, (void)problem, (void)problem_size;
    return on_configuration == NULL ? 0 : on_configuration(configuration);
}

PyMODINIT_FUNC PyInit__native(void)
{
    return PyModuleDef_Init(&module);
}

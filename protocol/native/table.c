/* A table describes one version of one message struct, for decode.c and encode.c. protocol/tables.py builds it.
 *
 * Messages are instances of classes with slots, so a field is a pointer at a fixed offset in the object.
 */

/* The numbers are shared with protocol/tables.py. */
typedef enum { BOOL, SIGNED, UNSIGNED, FLOAT, UUID, STRING, BYTES, RECORDS, STRUCT } ValueType;
typedef enum { IN_PLACE, TAGGED, ABSENT, IGNORED, UNKNOWN_TAGS } Presence;

typedef struct Table Table;

typedef struct {
    Py_ssize_t slot;
    PyObject *default_value;
    const Table *element; /* for a STRUCT */
    int presence;
    int type; /* of the elements, if it is an array */
    int size; /* of a number, in bytes */
    int tag;
    int is_array;
    int is_nullable;
    int is_compact;
    int is_error_code;
} Field;

struct Table {
    PyObject *description; /* keeps the class, the defaults and the nested tables alive */
    PyTypeObject *cls;
    allocfunc allocate;
    int record_type; /* of a coordinator record */
    int is_flexible;
    int count;
    Field fields[]; /* those in place in wire order, then the tagged ones by tag, then the others */
};

static const char TABLE_NAME[] = "barnabas.table";
enum { STRING_BYTES_MAX = 0x7fff, UUID_BYTES = 16 };

static inline PyObject **slot_of(PyObject *message, const Field *field)
{
    return (PyObject **)((char *)message + field->slot);
}

/* Returns the offset of a slot in the instances of a class, or -1 with an exception. */
static Py_ssize_t find_slot(PyTypeObject *cls, const char *name)
{
    for (; cls != NULL; cls = PyType_GetSlot(cls, Py_tp_base)) {
        const PyMemberDef *member = PyType_GetSlot(cls, Py_tp_members);
        for (; member != NULL && member->name != NULL; member++)
            if (member->type == Py_T_OBJECT_EX && strcmp(member->name, name) == 0)
                return member->offset;
    }
    PyErr_Format(PyExc_TypeError, "the field %s is not a slot", name);
    return -1;
}

static int read_field(PyObject *row, PyTypeObject *cls, Field *field)
{
    const char *name;
    PyObject *element;
    if (!PyArg_ParseTuple(row, "sOOiiiipppp", &name, &field->default_value, &element, &field->presence, &field->type,
                          &field->size, &field->tag, &field->is_array, &field->is_nullable, &field->is_compact,
                          &field->is_error_code))
        return 0;
    field->element = NULL;
    if (field->type == STRUCT && field->presence <= TAGGED &&
        (field->element = PyCapsule_GetPointer(element, TABLE_NAME)) == NULL)
        return 0;
    return (field->slot = find_slot(cls, name)) >= 0;
}

static void free_table(PyObject *capsule)
{
    Table *table = PyCapsule_GetPointer(capsule, TABLE_NAME);
    Py_DECREF(table->description);
    PyMem_Free(table);
}

PyDoc_STRVAR(new_table_doc, "new_table(cls, record_type, is_flexible, rows) -> table\n\n"
                            "`rows` is a tuple with a protocol.tables.Row for each slot of the class.");

static PyObject *new_table(PyObject *module, PyObject *description)
{
    (void)module;
    PyTypeObject *cls;
    PyObject *rows;
    int record_type, is_flexible;
    if (!PyArg_ParseTuple(description, "O!ipO!", &PyType_Type, &cls, &record_type, &is_flexible, &PyTuple_Type, &rows))
        return NULL;
    int count = (int)PyTuple_Size(rows), is_good = 1;
    Table *table = PyMem_Malloc(sizeof(Table) + (size_t)count * sizeof(Field));
    if (table == NULL)
        return PyErr_NoMemory();
    *table = (Table){description, cls, (allocfunc)PyType_GetSlot(cls, Py_tp_alloc), record_type, is_flexible, count};
    for (int i = 0; is_good && i < count; i++)
        is_good = read_field(PyTuple_GetItem(rows, i), cls, &table->fields[i]);
    PyObject *capsule = is_good ? PyCapsule_New(table, TABLE_NAME, free_table) : NULL;
    if (capsule == NULL)
        PyMem_Free(table);
    else
        Py_INCREF(description);
    return capsule;
}

/* Checks the number of arguments, and returns the first one as a table, or NULL with an exception. */
static const Table *table_argument(PyObject *const *arguments, Py_ssize_t count, Py_ssize_t expected)
{
    if (count == expected)
        return PyCapsule_GetPointer(arguments[0], TABLE_NAME);
    PyErr_Format(PyExc_TypeError, "%zd arguments are expected, not %zd", expected, count);
    return NULL;
}

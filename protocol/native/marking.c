/* Finds the reachable objects in steps, for broker/environment/gc_marking.py. Nothing here frees an object. */

enum { REGION_BITS = 20, OBJECT_BITS = 4, REGION_MAP_BYTES = 1 << (REGION_BITS - OBJECT_BITS - 3) };

typedef struct {
    PyObject *pending; /* a list of the objects that were seen, and whose references were not followed yet */
    PyObject *seen;    /* a dict with a bitmap of addresses for each region of memory */
    Py_ssize_t budget;
} Marking;

/* Tracking an object again moves it to the youngest generation, from any other. */
static void make_young(PyObject *object)
{
    if (PyObject_GC_IsTracked(object)) {
        PyObject_GC_UnTrack(object);
        PyObject_GC_Track(object);
    }
}

/* Returns the bitmap of the address's region, or NULL with an exception. */
static char *region_map(PyObject *seen, uintptr_t address)
{
    static const char empty[REGION_MAP_BYTES];
    PyObject *region = PyLong_FromSize_t(address >> REGION_BITS);
    PyObject *map = region == NULL ? NULL : Py_XNewRef(PyDict_GetItemWithError(seen, region));
    if (map == NULL && !PyErr_Occurred() && (map = PyByteArray_FromStringAndSize(empty, sizeof empty)) != NULL &&
        PyDict_SetItem(seen, region, map) < 0)
        Py_CLEAR(map);
    char *bits = map == NULL ? NULL : PyByteArray_AsString(map);
    Py_XDECREF(region);
    Py_XDECREF(map);
    return bits;
}

static int visit_reference(PyObject *object, void *argument)
{
    Marking *marking = argument;
    marking->budget--;
    /* A reference to a view would keep its buffer from being resized or closed. */
    if (object == NULL || !PyObject_GC_IsTracked(object) || PyMemoryView_Check(object) || object == marking->pending)
        return 0;
    char *bits = region_map(marking->seen, (uintptr_t)object);
    if (bits == NULL)
        return -1;
    size_t index = ((uintptr_t)object & ((1 << REGION_BITS) - 1)) >> OBJECT_BITS;
    if (bits[index / 8] & (1 << index % 8))
        return 0;
    bits[index / 8] |= (char)(1 << index % 8);
    return PyList_Append(marking->pending, object);
}

PyDoc_STRVAR(mark_reachable_doc, "mark_reachable(pending, seen, budget)\n\n"
                                 "Follows about `budget` references, and makes the objects young. `seen` starts empty.");

static PyObject *mark_reachable(PyObject *Py_UNUSED(module), PyObject *args)
{
    Marking marking;
    if (!PyArg_ParseTuple(args, "O!O!n", &PyList_Type, &marking.pending, &PyDict_Type, &marking.seen, &marking.budget))
        return NULL;
    for (Py_ssize_t count; marking.budget-- > 0 && (count = PyList_Size(marking.pending)) > 0;) {
        PyObject *object = Py_NewRef(PyList_GetItem(marking.pending, count - 1));
        int status = PyList_SetSlice(marking.pending, count - 1, count, NULL);
        if (status == 0 && PyObject_GC_IsTracked(object)) {
            traverseproc traverse = (traverseproc)PyType_GetSlot(Py_TYPE(object), Py_tp_traverse);
            make_young(object);
            status = traverse == NULL ? 0 : traverse(object, visit_reference, &marking);
        }
        Py_DECREF(object);
        if (status != 0)
            return NULL;
    }
    return Py_NewRef(Py_None);
}

PyDoc_STRVAR(freeze_young_doc, "freeze_young(gc.get_objects, gc.freeze)\n\n"
                               "Freezes the youngest generation, and leaves the others to be collected.");

/* This is one call, so that no other thread runs while the lists exist: it could not resize a tuple in them. */
static PyObject *freeze_young(PyObject *Py_UNUSED(module), PyObject *args)
{
    PyObject *get_objects, *freeze;
    if (!PyArg_ParseTuple(args, "OO", &get_objects, &freeze))
        return NULL;
    PyObject *older[2] = {PyObject_CallFunction(get_objects, "i", 1), NULL};
    older[1] = older[0] == NULL ? NULL : PyObject_CallFunction(get_objects, "i", 2);
    PyObject *result = older[1] == NULL ? NULL : PyObject_CallNoArgs(freeze);
    for (int generation = 0; generation < 2; generation++) {
        for (Py_ssize_t i = 0; result != NULL && i < PyList_Size(older[generation]); i++)
            make_young(PyList_GetItem(older[generation], i));
        Py_XDECREF(older[generation]);
    }
    return result;
}

//! File descriptors, the objects that they refer to, and edge-triggered epoll.

use std::collections::BTreeMap;

use libc::{EAGAIN, EBADF, EINVAL, EPOLLIN, EPOLLOUT, O_NONBLOCK, c_int};

use crate::files::{OpenDir, OpenFile};
use crate::kernel::{Kernel, MILLISECOND, Time, Waiter};
use crate::network::Socket;
use crate::syscalls::{Call, Outcome, Stop};

/// Standard input, output and error have no entry.
const FIRST_DESCRIPTOR: usize = 3;

/// Never reused, so that a segment for a closed socket finds none.
pub(crate) type ObjectId = u64;

pub(crate) enum Object {
    Socket(Socket),
    File(OpenFile),
    Dir(OpenDir),
    Epoll(Epoll),
    /// An eventfd.
    Counter(u64),
}

#[derive(Default)]
pub(crate) struct Epoll {
    /// The objects that have changed since they were last reported, with their tokens.
    changed: Vec<(ObjectId, u64)>,
}

pub(crate) struct Entry {
    pub(crate) object: Object,
    pub(crate) is_nonblocking: bool,
    pub(crate) descriptor_count: usize,
    /// The epoll instance that watches the object, and its token there.
    watcher: Option<(ObjectId, u64)>,
    waiters: Vec<Waiter>,
}

#[derive(Default)]
pub(crate) struct Objects {
    pub(crate) entries: BTreeMap<ObjectId, Box<Entry>>,
    count: u64,
}

impl Objects {
    pub(crate) fn add(&mut self, object: Object) -> ObjectId {
        self.count += 1;
        let entry = Entry { object, is_nonblocking: false, descriptor_count: 0, watcher: None, waiters: Vec::new() };
        self.entries.insert(self.count, Box::new(entry));
        self.count
    }

    pub(crate) fn get(&mut self, id: ObjectId) -> Option<&mut Object> {
        self.entries.get_mut(&id).map(|entry| &mut entry.object)
    }

    pub(crate) fn socket(&mut self, id: ObjectId) -> Option<&mut Socket> {
        if let Object::Socket(socket) = self.get(id)? { Some(socket) } else { None }
    }

    pub(crate) fn remove_sockets_of(&mut self, machine: usize) {
        self.entries.retain(|_, entry| !matches!(&entry.object, Object::Socket(socket) if socket.machine == machine));
    }
}

/// The descriptor table of a process.
#[derive(Default)]
pub(crate) struct Descriptors(Vec<Option<ObjectId>>);

impl Descriptors {
    pub(crate) fn into_objects(self) -> impl Iterator<Item = ObjectId> {
        self.0.into_iter().flatten()
    }

    fn slot(&mut self, fd: c_int) -> Option<&mut Option<ObjectId>> {
        self.0.get_mut(usize::try_from(fd).ok()?.checked_sub(FIRST_DESCRIPTOR)?)
    }

    fn add(&mut self, id: ObjectId) -> usize {
        let index = self.0.iter().position(Option::is_none).unwrap_or(self.0.len());
        self.0.resize(self.0.len().max(index + 1), None);
        self.0[index] = Some(id);
        index + FIRST_DESCRIPTOR
    }
}

impl Kernel {
    pub(crate) fn install(&mut self, object: Object, flags: c_int) -> usize {
        let id = self.objects.add(object);
        self.add_descriptor(id, flags)
    }

    pub(crate) fn add_descriptor(&mut self, id: ObjectId, flags: c_int) -> usize {
        if let Some(entry) = self.objects.entries.get_mut(&id) {
            entry.descriptor_count += 1;
            entry.is_nonblocking |= flags & O_NONBLOCK != 0;
        }
        self.process().descriptors.add(id)
    }

    pub(crate) fn entry(&mut self, fd: c_int) -> Outcome<(ObjectId, &mut Entry)> {
        let id = self.process().descriptors.slot(fd).and_then(|slot| *slot).ok_or(Stop::Error(EBADF))?;
        Ok((id, self.objects.entries.get_mut(&id).ok_or(Stop::Error(EBADF))?))
    }

    pub(crate) fn close(&mut self, fd: c_int) -> Outcome {
        let id = self.process().descriptors.slot(fd).and_then(Option::take).ok_or(Stop::Error(EBADF))?;
        self.release(id);
        Ok(0)
    }

    pub(crate) fn release(&mut self, id: ObjectId) {
        let Some(entry) = self.objects.entries.get_mut(&id) else { return };
        entry.descriptor_count -= 1;
        match entry.object {
            _ if entry.descriptor_count > 0 => {}
            Object::Socket(_) => {
                entry.watcher = None;
                self.close_socket(id);
            }
            _ => drop(self.objects.entries.remove(&id)),
        }
    }

    pub(crate) fn fcntl(&mut self, call: &Call) -> Outcome {
        let (id, entry) = self.entry(call.int(0))?;
        match call.int(1) {
            libc::F_DUPFD_CLOEXEC => return Ok(self.add_descriptor(id, 0)),
            libc::F_GETFL => return Ok((libc::O_RDWR | if entry.is_nonblocking { O_NONBLOCK } else { 0 }) as usize),
            libc::F_SETFL => entry.is_nonblocking = call.int(2) & O_NONBLOCK != 0,
            libc::F_GETFD | libc::F_SETFD | libc::F_SETLK => {}
            command => self.fail(&format!("fcntl command {command} is not simulated")),
        }
        Ok(0)
    }

    pub(crate) fn ioctl(&mut self, call: &Call) -> Outcome {
        if call.arguments[1] as u64 != libc::FIONBIO {
            return Err(Stop::Error(libc::ENOTTY));
        }
        self.entry(call.int(0))?.1.is_nonblocking = call.address(2).read::<c_int>() != 0;
        Ok(0)
    }

    pub(crate) fn read(&mut self, fd: c_int, buffer: &mut [u8]) -> Outcome {
        if fd == libc::STDIN_FILENO {
            return Ok(0);
        }
        match &mut self.entry(fd)?.1.object {
            Object::Socket(_) => self.receive(fd, buffer, 0),
            Object::Counter(0) => Err(Stop::Error(EAGAIN)),
            Object::Counter(count) => {
                buffer.copy_from_slice(&std::mem::take(count).to_ne_bytes());
                Ok(buffer.len())
            }
            _ => self.read_file(fd, buffer, None),
        }
    }

    pub(crate) fn write(&mut self, fd: c_int, bytes: &[u8]) -> Outcome {
        if matches!(fd, libc::STDOUT_FILENO | libc::STDERR_FILENO) {
            self.print(bytes);
            return Ok(bytes.len());
        }
        let (id, entry) = self.entry(fd)?;
        match &mut entry.object {
            Object::Socket(_) => self.send(fd, bytes),
            Object::Counter(count) => {
                *count += 1;
                self.notify(id);
                Ok(bytes.len())
            }
            _ => self.write_file(fd, bytes, None),
        }
    }

    /// Waits until the object changes, or fails if its descriptor does not block.
    pub(crate) fn wait_for_change<T>(&mut self, fd: c_int, deadline: Option<Time>) -> Outcome<T> {
        let waiter = self.waiter();
        let (_, entry) = self.entry(fd)?;
        if entry.is_nonblocking {
            return Err(Stop::Error(EAGAIN));
        }
        entry.waiters.retain(|earlier| earlier.thread != waiter.thread);
        entry.waiters.push(waiter);
        self.block(deadline)
    }

    /// Wakes whatever waits for a change of the object.
    pub(crate) fn notify(&mut self, id: ObjectId) {
        let Some(entry) = self.objects.entries.get_mut(&id) else { return };
        let watcher = entry.watcher;
        std::mem::take(&mut entry.waiters).into_iter().for_each(|waiter| self.wake(waiter));
        if let Some((epoll_id, token)) = watcher
            && let Some(Object::Epoll(epoll)) = self.objects.get(epoll_id)
            && !epoll.changed.contains(&(id, token))
        {
            epoll.changed.push((id, token));
            self.notify(epoll_id);
        }
    }

    pub(crate) fn epoll_control(&mut self, call: &Call) -> Outcome {
        let (epoll, _) = self.entry(call.int(0))?;
        let (id, entry) = self.entry(call.int(2))?;
        let event = (call.int(1) != libc::EPOLL_CTL_DEL).then(|| call.address(3).read::<libc::epoll_event>());
        entry.watcher = event.map(|event| (epoll, event.u64));
        self.notify(id);
        Ok(0)
    }

    pub(crate) fn epoll_wait(&mut self, call: &mut Call) -> Outcome {
        let (id, entry) = self.entry(call.int(0))?;
        let Object::Epoll(epoll) = &mut entry.object else { return Err(Stop::Error(EINVAL)) };
        let taken = epoll.changed.len().min(call.int(2) as usize);
        let mut count = 0;
        for (changed, token) in epoll.changed.drain(..taken).collect::<Vec<_>>() {
            let entry = self.objects.entries.get(&changed).filter(|entry| entry.watcher == Some((id, token)));
            let events = match entry.map(|entry| &entry.object) {
                Some(Object::Socket(socket)) => socket.readiness(),
                Some(Object::Counter(1..)) => EPOLLIN | EPOLLOUT,
                _ => 0,
            };
            if events != 0 {
                let event = libc::epoll_event { events: events as u32, u64: token };
                call.address(1).offset(count * size_of_val(&event)).write(event);
                count += 1;
            }
        }
        if !call.is_resumed {
            call.deadline = u64::try_from(call.int(3)).ok().map(|timeout_ms| self.now + timeout_ms * MILLISECOND);
        }
        if count > 0 || call.deadline.is_some_and(|deadline| deadline <= self.now) {
            return Ok(count);
        }
        self.wait_for_change(call.int(0), call.deadline)
    }
}

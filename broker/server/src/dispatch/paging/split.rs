//! Splits a request into pages, which are smaller requests of the same API.
//!
//! A page contains consecutive items of one list. If a single item is too large, its inner list is split instead, and
//! each resulting page has only that item in the outer list.

use std::ops::Range;

use bytes::Bytes;

use super::message_walker::{Cost, Layout, ResponseCosts, Shape, SplitStruct, Walker};

/// The position of a page (sub-request) in the original request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::dispatch) struct PagePosition {
    /// The nesting depth of the page's items; 1 for the outermost list.
    pub(super) depth: usize,
    /// How many of the enclosing lists, counted from the outermost, this page continues from the previous page.
    pub(super) shared_depth: usize,
}

/// A sub-request, held as ranges of the original request.
pub(in crate::dispatch) struct Page<'a> {
    pub(in crate::dispatch) position: PagePosition,
    pub(in crate::dispatch) cost: Cost,
    layout: &'a Layout,
    request: &'a [u8],
    /// For each struct that encloses the items, outermost first, the byte ranges before and after its list.
    enclosing: Vec<(Range<usize>, Range<usize>)>,
    count: usize,
    items: Range<usize>,
}

impl Page<'_> {
    /// The encoded request.
    pub(in crate::dispatch) fn body(&self) -> Bytes {
        let mut body = Vec::with_capacity(self.items.len() + 64);
        for (depth, (head, _)) in (1..).zip(&self.enclosing) {
            body.extend_from_slice(&self.request[head.clone()]);
            self.layout.put_count(&mut body, if depth == self.enclosing.len() { self.count } else { 1 });
        }
        body.extend_from_slice(&self.request[self.items.clone()]);
        self.enclosing.iter().rev().for_each(|(_, tail)| body.extend_from_slice(&self.request[tail.clone()]));
        body.into()
    }
}

/// The pages (sub-requests) of a request, in order.
pub(in crate::dispatch) struct Pages<'a> {
    layout: &'a Layout,
    request: &'a [u8],
    response_costs: ResponseCosts,
    page_bytes: usize,
    /// The stack of structs being split, outermost first. In each, `count` and `items` describe the list items that are
    /// not in a page yet.
    enclosing: Vec<SplitStruct<'a>>,
    shared_depth: usize,
}

impl<'a> Pages<'a> {
    /// Returns `None` if the request has no list that can be split. `Layout::measure` must have accepted the request.
    pub(in crate::dispatch) fn new(
        layout: &'a Layout,
        request: &'a [u8],
        response_costs: ResponseCosts,
        page_bytes: usize,
    ) -> Option<Pages<'a>> {
        let mut pages = Pages { layout, request, response_costs, page_bytes, enclosing: Vec::new(), shared_depth: 0 };
        let root = pages.split_struct(&layout.root, 0, 0)?;
        pages.enclosing.push(root);
        Some(pages)
    }

    fn split_struct(&self, shape: &'a Shape, position: usize, inherited_bytes: usize) -> Option<SplitStruct<'a>> {
        let split =
            Walker::new(self.layout, self.request, position, self.response_costs).split_struct(shape, inherited_bytes);
        // Do not split a struct that has a second non-empty list: every page would repeat that list, so its items would
        // be handled more than once.
        split.ok().flatten().filter(|split| split.count > 0 && !split.has_other_items)
    }

    /// Takes as many items of the innermost list as fit in a page, and at least one. Returns their number, their byte
    /// range, and `cost` plus their cost.
    fn take_items(&mut self, mut cost: Cost) -> Option<(usize, Range<usize>, Cost)> {
        let list = self.enclosing.last_mut()?;
        let (start, mut count) = (list.items.start, 0);
        while list.count > 0 {
            let mut walker = Walker::new(self.layout, self.request, list.items.start, self.response_costs);
            walker.item(list.item, true, list.inherited_bytes).ok()?;
            // Records cost nothing while they stay in the request, but a page is a copy.
            walker.cost.state_bytes += walker.record_bytes;
            if count > 0 && cost.plus(walker.cost).total_bytes() > self.page_bytes {
                break;
            }
            (list.items.start, list.count) = (walker.position, list.count - 1);
            (cost, count) = (cost.plus(walker.cost), count + 1);
        }
        Some((count, start..list.items.start, cost))
    }
}

impl<'a> Iterator for Pages<'a> {
    type Item = Page<'a>;

    fn next(&mut self) -> Option<Page<'a>> {
        loop {
            let list = self.enclosing.last()?;
            if list.count == 0 {
                self.enclosing.pop();
                self.shared_depth = self.shared_depth.min(self.enclosing.len());
                continue;
            }
            let (item, inherited_bytes) = (list.item, list.inherited_bytes);
            let enclosing_cost = self.enclosing.iter().fold(Cost::default(), |sum, list| sum.plus(list.cost));
            let (count, items, cost) = self.take_items(enclosing_cost)?;
            if cost.total_bytes() > self.page_bytes
                && let Some(inner) = self.split_struct(item, items.start, inherited_bytes)
            {
                self.enclosing.push(inner);
                continue;
            }
            let position = PagePosition { depth: self.enclosing.len(), shared_depth: self.shared_depth };
            self.shared_depth = self.enclosing.len();
            let enclosing = self.enclosing.iter().map(|list| (list.head.clone(), list.tail.clone())).collect();
            return Some(Page { position, cost, layout: self.layout, request: self.request, enclosing, count, items });
        }
    }
}
